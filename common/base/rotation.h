// rotation: follows the files that hold passwords and keys, so that they change without a restart
// (docs/setup/rotation.md). A new text goes to the file's `take`. If it cannot be read or is refused, the old text
// stays. Each outcome is logged once, without the content. A pipe is read only at the start. All calls are for the
// loop's thread.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"

struct uv_loop_s;
struct rotation_file;

// Checks a new text, and puts it to use. If it returns false, it has changed nothing, and the error quotes no secret.
typedef bool rotation_take(void *arg, const char *text, struct error *ret_error);
// text_file_read or text_file_read_line.
typedef bool rotation_reader(const char *path, size_t most, struct buffer *ret_text, struct error *ret_error);

// Reads the file of a flag such as "jwt-key", calls `take`, and follows the file. NULL: one of the two has failed.
[[nodiscard]] struct rotation_file *rotation_follow_file(const char *flag, const char *path, rotation_reader *reader,
                                                         size_t most, rotation_take *take, void *arg,
                                                         struct error *ret_error);
bool rotation_read_now(struct rotation_file *file); // blocks; false if what the file holds now is not in use
// The time since a file of rotation_follow_file has changed, or UINT64_MAX. Older caches may rest on a removed key.
uint64_t rotation_quiet_ms(void);

// `value` is what variables_read gave for the flag. If it came from a _FILE variable, the result is a *followed value*:
// a text that lasts until the process ends, and is overwritten with each new value. So keep the pointer, not a copy.
// Otherwise the result is `value`.
const char *rotation_follow_variable(const char *flag, unsigned traits, const char *value);
bool rotation_is_followed(const char *value); // by the pointer
bool rotation_can_change(const char *value);  // it is followed, and its file is not a pipe
// Lets a followed value change; until then a change is logged as needing a restart. `take` runs before the value is
// overwritten. Other pointers, and NULL, are ignored.
void rotation_allow(const char *value, rotation_take *take, void *arg);
void rotation_forget(const void *arg); // call it before a take's `arg` is freed

// Reads the files every second, and at SIGHUP. It does not keep the loop alive.
void rotation_start(struct uv_loop_s *loop);
void rotation_close(void); // the loop must run once more
