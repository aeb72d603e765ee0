// status_policy: a webhook's exceptions to the default meaning of HTTP statuses. Pure.
// The setting `statuses` looks like {"404": "retry", "4xx": "reject"}. An exact status overrides its class.
#pragma once
#include "common/base/error.h"
#include <json-c/json.h>

constexpr int STATUS_POLICY_MAX = 50;

enum status_fate { STATUS_USUAL, STATUS_DELIVERED, STATUS_RETRY, STATUS_REJECT, STATUS_DISABLE };

struct status_policy {
    int count;
    struct {
        short from, to;
        enum status_fate fate;
    } rules[STATUS_POLICY_MAX];
};

// `object` is a JSON object (view). ERROR_USAGE names the invalid entry.
[[nodiscard]] bool status_policy_read(struct status_policy *policy, struct json_object *object,
                                      struct error *ret_error);
enum status_fate status_policy_find(const struct status_policy *policy, int status); // policy may be NULL
