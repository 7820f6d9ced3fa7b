#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "api/client.h"
#include "cli/ids.h"

/* What was found, as "id" or "id@value@value" each; or "status: message". Caller owns the text. */
static char *read_ids(const char *kind, const char *text)
{
    CX_AUTO(cx_list_free) cx_list options = {0};
    CX_AUTO(cx_json_free) json_t *found = NULL;
    cx_buffer seen = {0};
    cx_err err = {0};
    const char *name;
    json_t *entry, *value;
    size_t at;

    cx_list_add(&options, "node");
    cx_list_add(&options, "repo");
    cx_list_add(&options, "subject");
    if (!cx_ids_parse(cx_bytes_of(text),
                      &(cx_ids_query){.kind = cx_id_kind_find(kind), .options = &options}, &found,
                      &err))
        return cx_format("%d: %s", cx_code_status(err.code), err.message);
    cx_buffer_add_text(&seen, "");
    json_array_foreach (found, at, entry) {
        cx_buffer_addf(&seen, "%s%s", at > 0 ? " " : "", cx_json_text_or_empty(entry, "id"));
        json_object_foreach (json_object_get(entry, "place"), name, value)
            cx_buffer_addf(&seen, "@%s", json_string_value(value));
    }
    return cx_buffer_take_text(&seen);
}

/* The rows write ' for ". */
static char *read_row(const char *kind, const char *row)
{
    CX_AUTO(cx_free) char *text = cx_strdup(row);

    for (char *quote; (quote = strchr(text, '\'')) != NULL;)
        *quote = '"';
    return read_ids(kind, text);
}

static void every_layout_names_the_same_ids_in_their_places(void **state)
{
    static const char *const rows[][3] = {
        {"node", "{'members':[{'node_id':'n1'},{'api_addr':'h:1'}],'count':2}", "n1 h:1"},
        {"node", "{'nodes':['n1','[::1]:80']}", "n1 [::1]:80"},
        {"node", "[{'members':[{'node_id':'n1'}]},{'members':['n2']}]", "n1 n2"},
        {"node", "{\n  'node_id': 'n1'\n}\n{\n  'node_id': 'n2'\n}\n", "n1 n2"},
        {"node", "\xEF\xBB\xBF{'node_id':'n1'} \r\n\r\n'n2''n1'", "n1 n2"},
        {"node", "{'node_id':'n9','error':{'code':'unavailable'}}", "n9"},
        {"node", "", ""},
        {"node", " \n[]\n{'members':[]}", ""},
        {"agent", "{'agents':[{'id':'a','node_id':'n1'},{'id':'a','node_id':'n2'}]}", "a@n1 a@n2"},
        {"agent", "{'id':'a','node_id':''} {'agent':'b','node_id':'n1'}", "a b@n1"},
        {"backup", "{'backups':[{'id':'1a'},{'id':'1b','dest':'/d'}],'repo':'/r'}", "1a@/r 1b@/d"},
        {"backup", "{'id':'1a','destinations':[{'repo':'/r'},{'repo':'/s'}]}", "1a@/r 1a@/s"},
        {"backup", "1a\r\n1b\n'1c'", "1a 1b 1c"},
        {"alert", "{'alerts':[{'name':'full','subject':'n1'}],'silences':[{'name':'x'}]}",
         "full@n1"},
        {"version", "{'versions':[{'version':3}]} 2 '1'", "3 2 1"},
        {"operator", "{'kind':'operator','name':'ann','serial':'01','not_after':'x'}", "ann"},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_free) char *seen = read_row(rows[i][0], rows[i][1]);

        assert_string_equal(seen, rows[i][2]);
    }
}

static void what_is_no_id_of_the_kind_is_refused_with_its_line(void **state)
{
    static const char *const rows[][3] = {
        {"node", "garbage", "line 1: not JSON"},
        {"node", "'n1'\n{\n'node_id':\n,", "line 4: not JSON"},
        {"node", "{\n'node_id':'n1'\n}\nnull", "line 4: this names no node"},
        {"node", "[7]", "line 1: item 1: this names no node"},
        {"node", "[['n1']]", "line 1: item 1: this names no node"},
        {"node", "{}", "line 1: this names no node"},
        {"node", "{'node_id':'n1','node_id':'n2'}", "line 1: not JSON"},
        {"node", "'../etc'", "line 1: "},
        {"node", "'a\\nb'", "line 1: "},
        {"node", "'--all'", "line 1: "},
        {"node", "'http://h:1/x'", "line 1: "},
        {"node", "'h:99999'", "line 1: "},
        {"node", "{'error':{'message':'no socket'}}",
         "line 1: the command before has failed: no s"},
        {"node", "{'backups':[],'node_id':'n1'}", "line 1: this is a list of backups"},
        {"node", "{'checks':[],'silences':[]}", "line 1: this is a list of checks"},
        {"node", "{'id':'a','node_id':'n1','placement':'any'}", "line 1: this agent is no node"},
        {"agent", "{'id':'1a','arrived_at':'x'}", "line 1: this backup is no agent"},
        {"agent", "'a'\n{'id':'b','node_id':5}", "line 2: \"node_id\" must be a string"},
        {"agent", "'a'\n{'id':'b','node_id':'h:1'}", "line 2: node_id 'h:1' is not an id"},
        {"lock", "{'name':'shop','units':[],'checks':[]}", "line 1: this service is no lock"},
        {"lock", "{'name':'full','severity':'warning'}", "line 1: this alert is no lock"},
        {"certificate", "{'serial':'0123456789abcdef','url':'x'}", "line 1: this token is no cert"},
        {"operator", "{'kind':'node','name':'n1','serial':'01','not_after':'x'}", "line 1: this c"},
        {"backup", "1a\ngarbage", "line 2: no backup has an id like"},
        {"message", "'m-1\\nm-2'", "line 1: no message has an id like"},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_free) char *seen = read_row(rows[i][0], rows[i][1]);
        CX_AUTO(cx_free) char *wanted = cx_format("65: stdin, %s", rows[i][2]);

        if (strncmp(seen, wanted, strlen(wanted)) != 0)
            fail_msg("%s: %s", rows[i][1], seen);
    }
}

static void one_id_more_than_the_limit_is_refused(void **state)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    (void)state;
    for (int i = 0; i <= CX_IDS_MAX; i++)
        cx_buffer_addf(&text, "\"n%d\"\n", i % 2); /* also those that come twice */

    CX_AUTO(cx_free) char *seen = read_ids("node", (const char *)text.data);

    assert_string_equal(seen, "65: stdin, line 10001: more than 10000 nodes");
}

static void a_node_keeps_the_address_that_came_with_it(void **state)
{
    CX_AUTO(cx_json_free)
    json_t *list =
        json_pack("[{s:s, s:{s:s}}, {s:s, s:s, s:{s:s}}, s]", "node_id", "n1", "tags", "api", "a:1",
                  "node_id", "n2", "api_addr", "b:2", "tags", "api", "x:9", "c:3");
    CX_AUTO(cx_api_nodes_free) cx_api_nodes nodes = {0};
    cx_err err = {0};

    (void)state;
    assert_true(cx_api_nodes_from_json(list, &nodes, &err));
    assert_int_equal(nodes.count, 3);
    assert_string_equal(nodes.items[0].api_addr, "a:1");
    assert_string_equal(nodes.items[1].api_addr, "b:2");
    assert_string_equal(nodes.items[2].api_addr, "c:3");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_layout_names_the_same_ids_in_their_places),
        cmocka_unit_test(what_is_no_id_of_the_kind_is_refused_with_its_line),
        cmocka_unit_test(one_id_more_than_the_limit_is_refused),
        cmocka_unit_test(a_node_keeps_the_address_that_came_with_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
