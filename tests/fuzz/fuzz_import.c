// Any bytes as a file of endpoints: it is refused with a line, or gives numbered lines whose good ones are valid JSON.
#include "cli/import/import_file.h"
#include "common/base/buffer.h"
#include "tests/fuzz/fuzz.h"
#include <ctype.h>
#include <unistr.h>

FUZZ_TARGET(import) {
    char *text = input_text(bytes, length);
    struct error error = {0};
    json_object *lines = import_file_read(text, "id,7", &error);
    require(lines || (error.code == ERROR_USAGE && isdigit((unsigned char)error.text[0])));
    int last = 0;
    for (size_t i = 0; lines && i < json_object_array_length(lines); i++) {
        json_object *line = json_object_array_get_idx(lines, i);
        int number = json_object_get_int(json_object_object_get(line, "line"));
        require(number > last && (size_t)number <= length);
        last = number;
        const char *problem = import_line_text(line, "problem");
        const char *shown = problem ? problem : json_object_to_json_string(line);
        require(u8_check((const uint8_t *)shown, strlen(shown)) == nullptr && !strchr(shown, '\033'));
    }
    json_object_put(lines);
    free(text);
    return 0;
}
