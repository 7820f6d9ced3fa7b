/* cx-bundle: collect what is needed to find a fault into one file, without secrets. */
#include "bundle.h"

static const cx_command *const commands[] = {&bundle_collect, &bundle_inspect, NULL};

int main(int argc, char **argv)
{
    return cx_tool_main("collect what is needed to find a fault into one file, without secrets",
                        commands, argc, argv);
}
