#include "quoted.h"

#include <string.h>

#include "base/text.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

/* A `*` ends its word, and stands for a name. */
static const struct {
    const char *run_on, *form;
} known[] = {
    {"any", "caxton edit backup"},
    {"any", "caxton edit services/*"},
    {"any", "caxton security refresh --force --dir ~/.config/caxton --url https://*:*"},
    {"any", "sudo caxton edit backup"},
    {"any", "sudo caxton service discover --add"},
    {"any", "cx-config status"},
    {"any", "cx-queue messages list --state failed --node *"},
    {"any", "cx-queue messages list --state failed --node * --agent *"},
    {"any", "cx-queue messages retry --failed --node *"},
    {"any", "cx-queue messages retry --failed --node * --agent *"},
    {"ca", "sudo cx-backup kit"},
    {"ca", "sudo systemctl restart cx-ca-serve"},
    {"host", "cx-health services"},
    {"host", "sudo caxton backup drill"},
    {"host", "sudo caxton complete-node"},
    {"host", "sudo caxton maintenance patch --now"},
    {"host", "sudo caxton maintenance patch --resume"},
    {"host", "sudo caxton maintenance schedule"},
    {"host", "sudo caxton security renew-host"},
    {"host", "sudo cx-backup confirm"},
    {"host", "sudo cx-backup create"},
    {"host", "sudo cx-backup create --service *"},
    {"host", "sudo cx-backup records"},
    {"host", "sudo cx-backup run"},
    {"host", "sudo cx-backup unsaved"},
    {"host", "sudo cx-backup upkeep"},
    {"host", "sudo cx-config sync"},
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
    {"host", "sudo systemctl unmask caxton-* caxton-*"},
    {"host", "sudo systemctl unmask cx-* cx-*"},
    {"host", "systemctl status --failed"},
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
        memcpy(command->text, start + 1, size);
        command->text[size] = '\0';
        for (size_t i = 0; i < CX_COUNT(known); i++)
            if (has_form(command->text, known[i].form)) {
                command->run_on = known[i].run_on;
                *message = end + 1;
                return true;
            }
    }
    return false;
}
