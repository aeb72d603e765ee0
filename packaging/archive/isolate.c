// Linked only into the programs of the archive. Their libraries must not load the system's configuration or plugins,
// which are made for other versions. Variables could say the same, but the commands of `rowbell worker` would inherit
// them.
#include <openssl/crypto.h>

// As in sasl.h. It is weak, because only some programs load Cyrus SASL.
constexpr int SASL_PATH_TYPE_PLUGIN = 0;
[[gnu::weak]] int sasl_set_path(int path_type, char *path);

[[gnu::constructor]] static void isolate_libraries(void) {
    // Without a configuration, OpenSSL uses only the provider that is built into it.
    OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr);
    // librdkafka makes Cyrus SASL load every plugin, although it implements PLAIN and SCRAM itself.
    if (sasl_set_path) {
        sasl_set_path(SASL_PATH_TYPE_PLUGIN, (char[]){"/dev/null"});
    }
}
