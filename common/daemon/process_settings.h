// process_settings: checks at the start what the flags name but the process only opens later, and logs the settings
// that are probably not meant.
#pragma once
#include "common/base/config.h"

void process_settings_warn(const struct config_program *program, void *config);
// May replace the path of a file in `config` (pem_authorities_open).
bool process_settings_check(const struct config_program *program, void *config, struct error *ret_error);
