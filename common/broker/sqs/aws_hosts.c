#include "common/broker/sqs/aws_hosts.h"
#include "common/net/egress.h"
#include <assert.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// Amazon's customers own many names below amazonaws.com. For example, sqs.s3-us-west-2.amazonaws.com is a bucket.
#define REGION "(([a-z]{2}|us-gov|eusc-[a-z]{2})-[a-z]+-[0-9]{1,2})"
#define DOMAIN "amazonaws[.](com|com[.]cn|eu)"
static const char *const sqs_hosts[] = {
    ("^sqs(-fips)?[.]" REGION "[.](" DOMAIN "|api[.]aws)$"),
    ("^vpce-[a-z0-9-]+[.]sqs(-fips)?[.]" REGION "[.]vpce[.]" DOMAIN "$"),
};

const char *aws_variable(const char *name) {
    const char *value = getenv(name);
    return value && *value ? value : nullptr;
}

static const char *variable_or(const char *name, const char *fallback) {
    const char *value = aws_variable(name);
    return value ? value : fallback;
}

bool aws_hosts_region(const char *host, char ret_region[AWS_REGION_BYTES]) {
    for (size_t i = 0; i < sizeof sqs_hosts / sizeof *sqs_hosts; i++) {
        regex_t compiled;
        regmatch_t groups[3];
        int failure = regcomp(&compiled, sqs_hosts[i], REG_EXTENDED);
        assert(failure == 0);
        bool matches = regexec(&compiled, host, 3, groups, 0) == 0;
        regfree(&compiled);
        if (matches) {
            snprintf(ret_region, AWS_REGION_BYTES, "%.*s", groups[2].rm_eo - groups[2].rm_so, host + groups[2].rm_so);
            return true;
        }
    }
    return false;
}

bool aws_hosts_is_trusted(const struct http_target *endpoint) {
    const char *url = variable_or("AWS_ENDPOINT_URL_SQS", aws_variable("AWS_ENDPOINT_URL"));
    char region[AWS_REGION_BYTES];
    struct http_target named;
    return (endpoint->secure && aws_hosts_region(endpoint->authority, region)) ||
           (url && http_target_parse(url, true, &named, nullptr) && strcmp(named.origin, endpoint->origin) == 0);
}

bool aws_hosts_sts(const char *region, struct http_target *ret_endpoint, struct error *ret_error) {
    char regional[100];
    region = variable_or("AWS_REGION", variable_or("AWS_DEFAULT_REGION", region));
    const char *domain = strncmp(region, "cn-", 3) == 0 ? "com.cn" : strncmp(region, "eusc-", 5) == 0 ? "eu" : "com";
    snprintf(regional, sizeof regional, "sqs.%.39s.amazonaws.com", region);
    const char *url = variable_or("AWS_ENDPOINT_URL_STS", aws_variable("AWS_ENDPOINT_URL"));
    if (!url && !aws_hosts_region(regional, (char[AWS_REGION_BYTES]){0})) {
        return error_set(ret_error, ERROR_USAGE, "%.39s is not a region: set AWS_REGION or AWS_ENDPOINT_URL_STS",
                         region);
    }
    snprintf(regional, sizeof regional, "https://sts.%.39s.amazonaws.%s/", region, domain);
    return http_target_parse(url ? url : regional, true, ret_endpoint, ret_error) ||
           error_wrap(ret_error, "AWS_ENDPOINT_URL_STS");
}

static bool is_on_this_machine(const char *host) {
    const char *addresses[] = {AWS_CONTAINER_ADDRESSES};
    struct egress_policy policy;
    (void)egress_policy_init(&policy, &(struct config_list){addresses, sizeof addresses / sizeof *addresses}, nullptr);
    bool is_listed = egress_policy_lists(&policy, host);
    egress_policy_close(&policy);
    return is_listed || strcmp(host, "localhost") == 0;
}

bool aws_hosts_container(struct http_target *ret_endpoint, struct error *ret_error) {
    static const char relative[] = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
                      full[] = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
    const char *path = aws_variable(relative), *given = path ? path : aws_variable(full);
    if (!given) {
        return error_set(ret_error, ERROR_USAGE,
                         "give the subscription --user and --password-file, or give this process AWS_ACCESS_KEY_ID, "
                         "a web identity or a container's role");
    }
    if (path && *path != '/') {
        return error_set(ret_error, ERROR_USAGE, "%s must begin with /", relative);
    }
    char url[HTTP_URL_MAX_BYTES + 2];
    snprintf(url, sizeof url, "%s%s", path ? "http://169.254.170.2" : "", given);
    if (!http_target_parse(url, true, ret_endpoint, ret_error)) {
        return error_wrap(ret_error, path ? relative : full);
    }
    return ret_endpoint->secure || is_on_this_machine(ret_endpoint->host) ||
           error_set(ret_error, ERROR_USAGE, "%s needs https, except for loopback and the agents of ECS and EKS", full);
}
