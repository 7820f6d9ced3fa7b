/* Silences: the alerts that nobody is told of for a while. They are in the watcher's file. The
 * commands and the dashboard write to this file, too, so it is read again every few seconds. */
#pragma once

#include "folder.h"
#include "health/alerts/alert.h"

typedef struct watch_silences watch_silences;

typedef struct watch_silences_options {
    const cx_log *log;
    watch_folder *folder;
    void (*changed)(void *arg); /* and once when they are known */
    void *arg;
} watch_silences_options;

watch_silences *watch_silences_open(const watch_silences_options *options);
void watch_silences_close(watch_silences **owner); /* after watch_folder_finish */
/* Reads them again. */
void watch_silences_look(watch_silences *silences);
/* Saves silences that another watcher has sent, if they are newer. */
void watch_silences_keep(watch_silences *silences, const json_t *told);
/* False until they were read, and while newer ones of another watcher are being read. */
bool watch_silences_are_known(const watch_silences *silences);
/* Documents (health/store.h); some may be over. */
const json_t *watch_silences_list(const watch_silences *silences);
/* Returns the same silences for cx_alerts_sift. They are borrowed until the event loop runs again. */
const cx_silence *watch_silences_parsed(const watch_silences *silences, size_t *count);
/* Lists the ids of the hosts that are in maintenance, or that a procedure reboots. New reference. */
json_t *watch_silences_list_quiet_hosts(const watch_silences *silences, int64_t wall_ms);
