#include "common/broker/kafka/kafka_fence.h"
#include <sys/param.h>

// Turns the error of a call, if there is one, into the batch's fault, and frees it.
static bool step(rd_kafka_error_t *error, struct broker_batch *batch) {
    if (!error) {
        return true;
    }
    broker_fault_set(&batch->fault, rd_kafka_error_is_retriable(error) ? CLASS_TIMEOUT : CLASS_REJECTED,
                     "Kafka transaction: %s", rd_kafka_error_string(error));
    rd_kafka_error_destroy(error);
    return false;
}

bool kafka_fence_take(struct kafka_producer *producer, struct broker_batch *batch) {
    do {
        rd_kafka_error_t *error = rd_kafka_init_transactions(producer->handle, KAFKA_WAIT_STEP_MS);
        if (!error || !rd_kafka_error_is_retriable(error)) {
            producer->reached = !error;
            return step(error, batch);
        }
        rd_kafka_error_destroy(error);
        rd_kafka_poll(producer->handle, 0);
    } while (kafka_producer_may_wait(producer, batch));
    return false;
}

bool kafka_fence_begin(struct kafka_producer *producer, struct broker_batch *batch) {
    return (!producer->spent || (kafka_producer_start(producer, batch) && kafka_fence_take(producer, batch))) &&
           step(rd_kafka_begin_transaction(producer->handle), batch);
}

bool kafka_fence_commit(struct kafka_producer *producer, struct broker_batch *batch) {
    return step(rd_kafka_commit_transaction(producer->handle, MAX(broker_left_ms(batch), 1)), batch);
}

// If Kafka has refused the first partitions, it knows of no transaction to abort. librdkafka takes that as fatal.
bool kafka_fence_abort(struct kafka_producer *producer, struct broker_batch *batch) {
    rd_kafka_error_t *error = rd_kafka_abort_transaction(producer->handle, MAX(broker_left_ms(batch), 1));
    producer->spent = rd_kafka_error_code(error) == RD_KAFKA_RESP_ERR_INVALID_TXN_STATE;
    return step(error, batch) || producer->spent;
}

// librdkafka has no call that only asks. A second begin changes nothing, and fails with the transaction's error.
rd_kafka_resp_err_t kafka_fence_refusal(struct kafka_producer *producer, struct broker_batch *batch) {
    rd_kafka_error_t *error = rd_kafka_begin_transaction(producer->handle);
    rd_kafka_resp_err_t code =
        rd_kafka_error_txn_requires_abort(error) ? rd_kafka_error_code(error) : RD_KAFKA_RESP_ERR_NO_ERROR;
    step(error, batch);
    return code;
}
