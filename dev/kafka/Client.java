// Kafka's own Java clients, for tests and benchmarks. Answers each line of JSON on its input with one line; see client.mjs.
import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Client {
    private static final Duration PATIENCE = Duration.ofSeconds(90);
    private static final ObjectMapper JSON = new ObjectMapper();

    private final Map<String, Object> settings;
    private final Admin admin;
    private final KafkaConsumer<String, String> consumer;

    private Client(String brokers) {
        settings = Map.of("bootstrap.servers", brokers, "max.poll.records", 10000, "auto.offset.reset", "earliest");
        admin = Admin.create(settings);
        consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    public static void main(String[] arguments) throws Exception {
        var output = new PrintStream(System.out, true, UTF_8);
        System.setOut(System.err); // the libraries log there
        var client = new Client(arguments[0]);
        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            try {
                output.println(JSON.writeValueAsString(Map.of("result", client.answer(JSON.readTree(line)))));
            } catch (Exception error) {
                output.println(JSON.writeValueAsString(Map.of("error", error.toString())));
            }
        }
        System.exit(0);
    }

    private Object answer(JsonNode request) throws Exception {
        String topic = request.get("topic").asText();
        return switch (request.get("action").asText()) {
            case "create" -> create(topic, request.get("partitions").asInt(), request.get("settings"));
            case "configure" -> configure(topic, new ConfigEntry(request.get("name").asText(), request.get("value").asText()));
            case "describe" -> describe(topic);
            case "forbid" -> forbid(topic, AclOperation.valueOf(request.get("operation").asText()));
            case "produce" -> produce(topic, request.get("keys"));
            case "size" -> consumer.endOffsets(partitions(topic)).values().stream().mapToLong(Long::longValue).sum();
            case "read" -> read(topic);
            case "tally" -> tally(topic, request.get("count").asInt(), request.get("warmUp").asInt(), request.get("counter").asText());
            default -> throw new IllegalArgumentException("there is no such action");
        };
    }

    private Object create(String topic, int partitions, JsonNode topicSettings) throws Exception {
        var configs = new HashMap<String, String>();
        topicSettings.fieldNames().forEachRemaining(name -> configs.put(name, topicSettings.get(name).asText()));
        admin.createTopics(List.of(new NewTopic(topic, partitions, (short) -1).configs(configs))).all().get();
        return consumer.endOffsets(partitions(topic)).size(); // waits for the leaders
    }

    private Object configure(String topic, ConfigEntry setting) throws Exception {
        var change = new AlterConfigOp(setting, AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.TOPIC, topic), List.of(change))).all().get();
        return true;
    }

    private Object describe(String topic) throws Exception {
        return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().stream()
            .map(partition -> Map.of("leader", partition.leader() == null ? -1 : partition.leader().id(), "inSync", partition.isr().size()))
            .toList();
    }

    private Object forbid(String topic, AclOperation operation) throws Exception {
        var resource = new ResourcePattern(ResourceType.TOPIC, topic, PatternType.LITERAL);
        var all = new AccessControlEntry("User:*", "*", AclOperation.ALL, AclPermissionType.ALLOW);
        var except = new AccessControlEntry("User:ANONYMOUS", "*", operation, AclPermissionType.DENY);
        admin.createAcls(List.of(new AclBinding(resource, all), new AclBinding(resource, except))).all().get();
        return true;
    }

    private Object produce(String topic, JsonNode keys) throws Exception {
        var sent = new ArrayList<Future<RecordMetadata>>();
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (var key : keys) sent.add(producer.send(new ProducerRecord<>(topic, key.asText(), "")));
        }
        var partitions = new ArrayList<Integer>();
        for (var message : sent) partitions.add(message.get().partition());
        return partitions;
    }

    private List<TopicPartition> partitions(String topic) throws Exception {
        for (var end = Instant.now().plus(PATIENCE); Instant.now().isBefore(end); Thread.sleep(50)) {
            var found = consumer.partitionsFor(topic);
            if (!found.isEmpty()) return found.stream().map(partition -> new TopicPartition(topic, partition.partition())).toList();
        }
        throw new IllegalStateException("there is no topic " + topic);
    }

    private void rewind(String topic) throws Exception {
        consumer.assign(partitions(topic));
        consumer.seekToBeginning(consumer.assignment());
    }

    private boolean isBefore(Map<TopicPartition, Long> ends) {
        return ends.entrySet().stream().anyMatch(end -> consumer.position(end.getKey()) < end.getValue());
    }

    private Object read(String topic) throws Exception {
        rewind(topic);
        var messages = new ArrayList<Object>();
        var deadline = Instant.now().plus(PATIENCE);
        for (var ends = consumer.endOffsets(consumer.assignment()); isBefore(ends); ) {
            if (Instant.now().isAfter(deadline)) throw new IllegalStateException("the end of " + topic + " was not reached");
            for (var record : consumer.poll(Duration.ofMillis(200))) {
                var message = JSON.createObjectNode().put("partition", record.partition()).put("key", record.key()).put("value", record.value());
                var headers = message.putObject("headers");
                for (var header : record.headers()) headers.put(header.key(), header.value() == null ? null : new String(header.value(), UTF_8));
                messages.add(message);
            }
        }
        return messages;
    }

    // A JSON parser would take the cores from what is measured. The number may be quoted, and is 0 if it is missing.
    private static long number(String json, String name) {
        int start = json.indexOf('"' + name + "\":");
        if (start < 0) return 0;
        while (!Character.isDigit(json.charAt(start))) start++;
        int end = start;
        while (Character.isDigit(json.charAt(end))) end++;
        return Long.parseLong(json, start, end, 10);
    }

    private Object tally(String topic, int count, int warmUp, String counter) throws Exception {
        rewind(topic);
        var seen = new BitSet();
        var newest = new HashMap<String, Integer>();
        var delays = new long[count];
        int arrived = 0, duplicates = 0, outOfOrder = 0;
        long first = Long.MAX_VALUE, last = 0;
        for (var heard = Instant.now(); arrived < count && Instant.now().isBefore(heard.plus(PATIENCE)); ) {
            var records = consumer.poll(Duration.ofSeconds(1));
            if (!records.isEmpty()) heard = Instant.now();
            long micros = heard.getEpochSecond() * 1_000_000 + heard.getNano() / 1000;
            for (var record : records) {
                int n = (int) number(record.value(), counter);
                if (n < 1 || n > count) throw new IllegalStateException("nobody wrote " + record.value());
                if (seen.get(n)) {
                    duplicates++;
                    continue;
                }
                seen.set(n);
                if (newest.merge(record.key(), n, Math::max) != n) outOfOrder++;
                delays[arrived++] = micros - number(record.value(), "at");
                first = Math.min(first, record.timestamp());
                last = Math.max(last, record.timestamp());
            }
        }
        if (arrived <= warmUp) throw new IllegalStateException("only " + arrived + " of " + count + " messages arrived in " + topic);
        Arrays.sort(delays, warmUp, arrived);
        return Map.of("arrived", arrived, "duplicates", duplicates, "outOfOrder", outOfOrder, "seconds", (last - first) / 1000.0,
            "p50", delays[warmUp + (arrived - warmUp) / 2] / 1000.0, "p99", delays[warmUp + (int) ((arrived - warmUp) * 0.99)] / 1000.0);
    }
}
