// formats: the formats of a body, made from formats.def.
#pragma once

// What a member of an envelope holds.
enum format_fact {
    FACT_CONSTANT,
    FACT_ID,
    FACT_TYPE,
    FACT_TIME,
    FACT_SUBJECT,
    FACT_TRACEPARENT,
    FACT_SOURCE,
    FACT_TEST, // true for a made-up event; other events lack the member
    FACT_DATA,
    FACT_SCOPE,
};

struct format_member {
    const char *name;
    enum format_fact fact;
    const char *constant;
};
#define FORMAT_ENVELOPE(...) .envelope = ((const struct format_member[]){__VA_ARGS__, {0}})

struct format {
    const char *name;
    const struct format_member *envelope; // the members around the data, in their order; ends with name NULL
    bool omits_empty;                     // a member without a value is left out, instead of being null
    bool is_bare;                         // the data goes without the envelope, unless `scope_in_body` needs one
    // The body of a row is made of its values, by the SQL function format_NAME. Only other events get the envelope.
    bool needs_values;
    bool shows_subscription;               // such a body has the subscription's name and its number of retries
    const char *content_type, *batch_type; // of one body, and of an array of them
    // Of a broker's message.
    const char *topic;  // the default of the option
    bool has_short_key; // its key is 42, where the subject is order/42
};

extern const struct format format_table[];                                  // ends with name NULL
extern const char *const format_names[], *const format_names_of_webhooks[]; // each ends with NULL
const struct format *format_find(const char *name);                         // the name must exist; NULL: the default
