#include "dispatcher/lane/subscription.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/rules/kinds.h"
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>

[[nodiscard]] static bool read_limits(struct subscription_version *version, const char *json, struct error *ret_error) {
    struct settings settings;
    bool ok = settings_init(&settings, json, ret_error);
    if (ok) {
        if (settings.max_in_flight > 0) {
            version->max_in_flight = version->concurrency_most = (int)settings.max_in_flight;
        }
        if (settings.deadline_ms > 0) {
            version->deadline_ms = settings.deadline_ms;
        }
        version->takes_values = settings.include || settings.context || settings.body || settings.bodies;
        version->batch_size = version->sink->measure ? (int)settings.batch_size : 0;
        version->batch_bytes = settings.batch_bytes;
        version->rate = settings.rate;
        version->resume_rate = settings.resume_rate;
        if (version->sink->batch == 0) {
            retry_schedule_from_settings(&version->schedule, &settings);
        }
    }
    settings_close(&settings);
    return ok;
}

static void read_secrets(struct subscription *subscription, const char *json) {
    struct json_object *array = json_tokener_parse(json);
    size_t count = json_object_is_type(array, json_type_array) ? json_object_array_length(array) : 0;
    subscription->secrets = memory_array(count + 1, sizeof(char *));
    for (size_t i = 0; i < count; i++) {
        subscription->secrets[i] = memory_copy_text(json_object_get_string(json_object_array_get_idx(array, i)));
    }
    subscription->secret_count = (int)count;
    json_object_put(array);
}

struct subscription_version *subscription_version_new(const struct sink *sink,
                                                      const struct subscription_change *change) {
    struct subscription_version *version = memory_alloc(sizeof *version);
    const struct kind *kind = change->kind ? kind_find(change->kind) : nullptr;
    version->label = kind ? kind->label : nullptr;
    version->subscription = (struct subscription){.id = change->id,
                                                  .name = memory_copy_text(change->name),
                                                  .kind = memory_copy_text(change->kind),
                                                  .state = memory_copy_text(change->state),
                                                  .ordered = change->ordered,
                                                  .order_by_scope = change->order_by_scope,
                                                  .of_operator = change->of_operator,
                                                  .customer = change->customer,
                                                  .settings = memory_copy_text(change->settings),
                                                  .types = memory_copy_text(change->types),
                                                  .owner = memory_copy_text(change->owner),
                                                  .scope = memory_copy_text(change->scope),
                                                  .seal_id = memory_copy_text(change->seal_id),
                                                  .source = memory_copy_text(change->source)};
    read_secrets(&version->subscription, change->secrets);
    version->row_version = memory_copy_text(change->version);
    version->url_key = change->url_key;
    version->sink = sink;
    version->references = 1;
    version->max_in_flight = SUBSCRIPTION_MAX_IN_FLIGHT;
    version->concurrency_most = SUBSCRIPTION_CONCURRENCY_MOST;
    version->deadline_ms = sink->deadline_ms;
    retry_schedule_default(&version->schedule);
    if (sink->batch > 0) {
        version->max_in_flight = version->concurrency_most = 2 * sink->batch; // one is claimed while the other is sent
        version->schedule = retry_schedule_of_brokers;
    }
    version->prepared = read_limits(version, change->settings, &version->fault) &&
                        sink->prepare(sink->arg, &version->subscription, &version->fault);
    // The jobs wait, without an attempt, for a dispatcher that knows the setting.
    version->active = strcmp(change->state, "active") == 0 && version->fault.code != ERROR_OUTDATED;
    if (!version->prepared) {
        log_warn("subscription_unusable", LOG_TEXT("subscription", change->name),
                 LOG_TEXT("error", version->fault.text));
    }
    return version;
}

struct subscription_version *subscription_version_ref(struct subscription_version *version) {
    version->references++;
    return version;
}

void subscription_version_unref(struct subscription_version *version) {
    if (!version || --version->references > 0) {
        return;
    }
    struct subscription *subscription = &version->subscription;
    if (version->prepared) {
        version->sink->forget(version->sink->arg, subscription);
    }
    for (int i = 0; i < subscription->secret_count; i++) {
        explicit_bzero(subscription->secrets[i], strlen(subscription->secrets[i]));
        free(subscription->secrets[i]);
    }
    free(subscription->secrets);
    free(subscription->name);
    free(subscription->kind);
    free(subscription->state);
    free(subscription->settings);
    free(subscription->owner);
    free(subscription->types);
    free(subscription->scope);
    free(subscription->seal_id);
    free(subscription->source);
    free(version->row_version);
    free(version);
}
