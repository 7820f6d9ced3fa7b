/* The closed ports of a lone host. The choice is a file of its own, so that config.yaml keeps the addresses for the day when they
 * are opened. */
#include <string.h>

#include "base/io.h"
#include "config/address.h"
#include "config/config_private.h"

enum { PORTS_FORMAT = 1, PORTS_BYTES_MAX = 4096, HTTPS_PORT = 443 };

static bool read_state(const char *path, cx_ports *ports, cx_err *err)
{
    static const struct {
        const char *word;
        cx_ports ports;
    } states[] = {{"open", CX_PORTS_OPEN},
                  {"opening", CX_PORTS_OPEN},
                  {"closing", CX_PORTS_CLOSING},
                  {"closed", CX_PORTS_CLOSED}};
    CX_AUTO(cx_json_free) json_t *note = NULL;

    if (!cx_json_read_file(path, PORTS_BYTES_MAX, &note, err))
        return false;
    for (size_t i = 0; i < CX_COUNT(states); i++)
        if (cx_json_int_or_zero(note, "format") == PORTS_FORMAT &&
            cx_json_has_text(note, "state", states[i].word)) {
            *ports = states[i].ports;
            return true;
        }
    return cx_fail(err, CX_CONFIG, "%s: unknown format", path);
}

static const char *on_loopback(cx_config *config, const char *address)
{
    if (cx_address_is_loopback(address))
        return address;
    return cx_config_keep_text(
        config, cx_address_combine(address[0] == '[' ? "[::1]:0" : "127.0.0.1:0", address));
}

static bool close_ca_url(cx_config *config, cx_err *err)
{
    const char *host = config->ca_url + strlen("https://");
    CX_AUTO(cx_free) char *without_path = cx_strndup(host, strcspn(host, "/"));
    CX_AUTO(cx_free) char *address = NULL;

    if (!cx_address_normal(without_path, HTTPS_PORT, &address, err))
        return cx_wrap(err, "%s: ca_url", config->path);
    config->ca_url = config->configured_ca_url =
        cx_config_keep_text(config, cx_format("https://127.0.0.1:%u", cx_address_port(address)));
    return true;
}

bool cx_config_read_ports(cx_config *config, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("%s.ports", config->path);

    config->open = (cx_open_addresses){config->bind_addr, config->api_addr,
                                       config->api_advertise_addr, config->ca_url};
    if (config->path[0] == '\0' || !cx_exists(path))
        return true;
    if (!read_state(path, &config->ports, err))
        return cx_hint(err, "remove that file, then: sudo caxton setup --close-ports");
    if (!cx_config_has_closed_ports(config))
        return true;
    config->bind_addr = on_loopback(config, config->bind_addr);
    config->api_addr = config->api_advertise_addr = on_loopback(config, config->api_addr);
    return config->ca_url[0] == '\0' || close_ca_url(config, err);
}

bool cx_config_has_closed_ports(const cx_config *config)
{
    return config->ports == CX_PORTS_CLOSING || config->ports == CX_PORTS_CLOSED;
}

void cx_config_use_open_addresses(cx_config *config)
{
    config->bind_addr = config->open.bind_addr;
    config->api_addr = config->open.api_addr;
    config->api_advertise_addr = config->open.api_advertise_addr;
    config->ca_url = config->open.ca_url;
}
