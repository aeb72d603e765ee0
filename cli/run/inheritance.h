// inheritance: which of this process's variables a program gets.
//
// The gateway and the portal face the internet. A container's variables have the sealing key, the secrets that
// rowbell.yaml names, and often those of the application too. So these two get only the variables that they read.
#pragma once
#include "cli/run/program.h"

// True if ROWBELL_GATEWAY_DATABASE_URL or ROWBELL_PORTAL_DATABASE_URL is set, for that program.
bool inheritance_has_own_login(enum program program);
// Appends NAME=VALUE for each variable, except those of this process's supervisor. With own_login, the program's own
// URLs take the place of the shared ones.
void inheritance_append(enum program program, bool own_login, struct words *variables);
void inheritance_append_loader(struct words *variables); // for a child that needs no setting
