// page_file: finds the compiled-in file of a web page that a request names.
#pragma once
#include "common/base/embedded_file.h"

// The path "/" means index.html. Returns a view, or NULL.
const struct embedded_file *page_file_find(const struct embedded_file *files, size_t count, const char *path);
const char *page_file_type(const struct embedded_file *file); // its Content-Type; static
