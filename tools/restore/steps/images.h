/* Gives the containers of a restore the images that wrote its data. libexec/lib/restore-images does the work, and explains the plan.
 * Without a plan, as on a host without Docker, the later steps do nothing. */
#pragma once

#include "parts.h"
#include "restore/services/outage.h"

typedef struct restore_images {
    restore_outage *outage;
    json_t *plan; /* NULL: no container is concerned */
    bool has_switched;
} restore_images;

/* Once the users are found: compares, gets the images, and adds to the users and to the record. It changes no container and no tag. */
CX_MUST_CHECK bool restore_images_look(restore_images *images, restore_parts *parts,
                                       const restore_options *option, cx_err *err);
/* The same for a take-back, which wants the containers of the record. */
CX_MUST_CHECK bool restore_images_look_back(restore_images *images, const restore_options *option,
                                            cx_err *err);
void restore_images_describe(const restore_images *images, cx_buffer *text); /* for the question */
/* Before the users are stopped: makes the kept copies, with the images that go out of use. */
CX_MUST_CHECK bool restore_images_keep(restore_images *images, cx_err *err);
/* When the files are in place: replaces the containers, and leaves their start to the outage. arg is the restore_images. */
CX_MUST_CHECK bool restore_images_switch(void *arg, cx_err *err);
/* Removes the kept copies that the record names, unless a take-back has left something there. */
CX_MUST_CHECK bool restore_images_discard(const restore_images *images, json_t *removed,
                                          cx_err *err);
void restore_images_tell(const restore_images *images, json_t *document);
