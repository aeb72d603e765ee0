// aws_hosts: where this process's own credentials come from, and where they may go. It reads only the environment.
#pragma once
#include "common/http/http_target.h"

constexpr int AWS_REGION_BYTES = 40;

#define AWS_CONTAINER_ADDRESSES "127.0.0.0/8", "::1", "169.254.170.2", "169.254.170.23", "fd00:ec2::23"

const char *aws_variable(const char *name); // NULL if it is unset or empty
// False unless the host is one of SQS itself.
bool aws_hosts_region(const char *host, char ret_region[AWS_REGION_BYTES]);
// True for SQS itself over TLS, and for the endpoint that the environment names.
bool aws_hosts_is_trusted(const struct http_target *endpoint);
// `region` counts if the environment names none.
[[nodiscard]] bool aws_hosts_sts(const char *region, struct http_target *ret_endpoint, struct error *ret_error);
// Also false if the environment names no such endpoint.
[[nodiscard]] bool aws_hosts_container(struct http_target *ret_endpoint, struct error *ret_error);
