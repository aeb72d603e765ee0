// A file of its own, because llhttp.h and http_failure.h both define HTTP_CONNECT.
#include <llhttp.h>

const int llhttp_major = LLHTTP_VERSION_MAJOR;
