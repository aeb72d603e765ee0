#include "common/rules/states.h"
#include <assert.h>
#include <stddef.h>

#define ROW(constant, name, ...) name,
const char *const attempt_class_names[] = {
#include "common/rules/attempt_classes.def"
    nullptr};
const char *const job_state_names[] = {
#include "common/rules/job_states.def"
    nullptr};
const char *const event_state_names[] = {
#include "common/rules/event_states.def"
    nullptr};
#undef ROW

#define ROW(constant, name, ...) const char constant[] = name;
#include "common/rules/attempt_codes.def"
#undef ROW

#define ROW(constant, name, colour, meaning, is_fault) is_fault,
static const bool faults[] = {
#include "common/rules/attempt_classes.def"
};
#undef ROW

const char *attempt_class_name(enum attempt_class class) {
    assert((size_t)class < sizeof faults / sizeof *faults);
    return attempt_class_names[class];
}

bool attempt_class_is_fault(enum attempt_class class) {
    return faults[class];
}
