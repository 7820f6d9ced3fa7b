#include "quoted.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-,"

/* A `*` ends its word, and stands for a name, or several with commas. */
static const struct {
    const char *run_on, *form;
} known[] = {
    {"any", "caxton edit backup"},
    {"any", "caxton edit services/*"},
    {"any", "caxton security refresh --force --dir ~/.config/caxton --url https://*:*"},
    {"any", "sudo caxton edit backup"},
    {"any", "sudo caxton service discover --add"},
    {"any", "caxton config status"},
    {"any", "caxton messages list --state failed --node *"},
    {"any", "caxton messages list --state failed --node * --agent *"},
    {"any", "caxton messages retry --failed --node *"},
    {"any", "caxton messages retry --failed --node * --agent *"},
    {"ca", "sudo caxton backup kit"},
    {"ca", "sudo caxton setup"},
    {"ca", "sudo caxton setup --ignore-site *"},
    {"ca", "sudo caxton setup --watch-site *"},
    {"ca", "sudo systemctl restart cx-ca-serve"},
    {"host", "caxton health services"},
    {"host", "sudo caxton backup drill"},
    {"host", "sudo caxton complete-node"},
    {"host", "sudo caxton maintenance patch --now"},
    {"host", "sudo caxton maintenance patch --resume"},
    {"host", "sudo caxton maintenance patch --rollback"},
    {"host", "sudo caxton maintenance schedule"},
    {"host", "sudo caxton security renew-host"},
    {"host", "sudo caxton service discover --accept */tcp"},
    {"host", "sudo caxton backup confirm"},
    {"host", "sudo caxton backup create"},
    {"host", "sudo caxton backup create --service *"},
    {"host", "sudo caxton backup records"},
    {"host", "sudo caxton backup run"},
    {"host", "sudo caxton backup unsaved"},
    {"host", "sudo caxton backup upkeep"},
    {"host", "sudo caxton config sync"},
    {"host", "sudo journalctl -k -g Killed"},
    {"host", "sudo journalctl -u *"},
    {"host", "sudo systemctl enable --now caxton cx-health-watch"},
    {"host", "sudo systemctl enable --now caxton-*"},
    {"host", "sudo systemctl enable --now cx-*"},
    {"host", "sudo systemctl restart caxton"},
    {"host", "sudo systemctl restart cx-*"},
    {"host", "sudo systemctl restart cx-* cx-*"},
    {"host", "sudo systemctl restart cx-* cx-* cx-*"},
    {"host", "sudo systemctl start caxton-*"},
    {"host", "sudo systemctl start cx-*"},
    {"host", "sudo systemctl status --failed"},
    {"host", "sudo systemctl unmask caxton-* caxton-*"},
    {"host", "sudo systemctl unmask cx-* cx-*"},
};

static bool has_form(const char *text, const char *form)
{
    for (; *form != '\0'; form++) {
        size_t size = *text == *form;

        if (*form == '*')
            size = *text == '-' || *text == '.' ? 0 : strspn(text, NAME_CHARACTERS);
        if (size == 0)
            return false;
        text += size;
    }
    return *text == '\0';
}

/* Each backtick is tried as the opening one, since a node's text may have an odd number of them. */
bool quoted_next_command(const char **message, quoted_command *command)
{
    const char *start = strchr(*message, '`'), *end;

    for (; start != NULL && (end = strchr(start + 1, '`')) != NULL; start = end) {
        size_t size = (size_t)(end - start - 1);

        if (size >= sizeof command->text)
            continue;
        snprintf(command->text, sizeof command->text, "%.*s", (int)size, start + 1);
        for (size_t i = 0; i < CX_COUNT(known); i++)
            if (has_form(command->text, known[i].form)) {
                command->run_on = known[i].run_on;
                *message = end + 1;
                return true;
            }
    }
    return false;
}
