// states: attempt classes and codes, job states and event states, each made from the .def file of that name.
#pragma once

#define ROW(constant, ...) constant,
enum attempt_class {
#include "common/rules/attempt_classes.def"
};
enum job_state {
#include "common/rules/job_states.def"
};
#undef ROW

#define ROW(constant, ...) extern const char constant[];
#include "common/rules/attempt_codes.def"
#undef ROW

// The names that SQL, logs and the CLI use, in the order of the rows. Each array ends with NULL.
extern const char *const attempt_class_names[], *const job_state_names[], *const event_state_names[];
#define JOB_WAITING_STATE_NAMES (job_state_names + JOB_STATE_WAITING) // the states in rowbell.jobs_waiting

const char *attempt_class_name(enum attempt_class class);
// True if the class means that the receiver is failing, and not only this job.
bool attempt_class_is_fault(enum attempt_class class);
