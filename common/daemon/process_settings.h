// process_settings: checks at the start what the flags name but the process only opens later, and logs the settings
// that are probably not meant.
#pragma once
#include "common/base/config.h"

void process_settings_warn(const struct config_program *program, void *config);
// Replaces the path of each file of authorities in `config` by that of a copy, which has the file's last good content.
[[nodiscard]] bool process_settings_check(const struct config_program *program, void *config, struct error *ret_error);
// Lets the URLs of the database and of Redis change with their files (rotation.h).
void process_settings_rotate(const struct config_program *program, void *config);
