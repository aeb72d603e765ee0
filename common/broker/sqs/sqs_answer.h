// sqs_answer: what an answer to SendMessageBatch means for its messages. Pure.
//
// The status says little: a 200 can list failed entries, and a missing queue is a 400 like a bad message. So the
// error's code decides, and only a code that is about the message itself refuses it.
#pragma once
#include "common/broker/sqs/aws_link.h"
#include "common/broker/sqs/sqs_request.h"

enum sqs_blame { SQS_BLAME_NOTHING, SQS_BLAME_MESSAGE, SQS_BLAME_QUEUE, SQS_BLAME_LOGIN };

// Ends the request's messages. If it has several and SQS refuses it whole for one of them, they stay open.
// Returns what is wrong beyond this request, and then *ret_fault describes it.
[[nodiscard]] enum sqs_blame sqs_answer_apply(const struct aws_link *link, const struct sqs_request *request,
                                              struct broker_fault *ret_fault);
