/* Requests: reads a request from the follower's socket, and calls its handler (settings/request.h) by a table. */
#pragma once

#include "config/settings/request.h"

/* In the request's process: reads the request from the connection fd, handles it, and answers. */
void follow_serve(const char *config_path, const cx_log *log, int fd, bool is_trusted);
