// aws_credentials: this process's own keys, from the first of three sources that its environment names: variables, a
// web identity, or its container's endpoint. All threads share them. Nothing asks for an instance's metadata.
#pragma once
#include "common/broker/broker_driver.h"
#include "common/broker/sqs/aws_signature.h"

// Copies the keys, and first renews them if that is due. While their source fails, the old ones serve until they
// expire. The caller decides whether the batch may use them. False: the batch has the fault.
[[nodiscard]] bool aws_credentials_get(struct broker_batch *batch, const char *region, int64_t now_s,
                                       struct aws_keys *ret_keys);
// Makes the renewal due, because SQS has refused the keys.
void aws_credentials_doubt(void);
