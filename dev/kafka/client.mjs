// Talks to Kafka through Client.java, so that what Rowbell wrote is read by neither our code nor librdkafka. One call at a time.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';

/**
 * @typedef {{ partition: number, key: string | null, value: string | null, headers: Record<string, string | null> }} Message
 * @typedef {{ arrived: number, duplicates: number, outOfOrder: number, seconds: number, p50: number, p99: number }} Tally
 */

export class KafkaClient {
    #java;
    #answers;

    /**
     * @param {string} classpath kafka_classpath of dev/kafka.sh
     * @param {string} brokers
     */
    constructor(classpath, brokers) {
        const options = ['-Xms256m', '-Xmx512m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-cp', classpath];
        this.#java = spawn('java', [...options, 'Client', brokers], { stdio: ['pipe', 'pipe', 'inherit'] });
        this.#answers = createInterface(this.#java.stdout)[Symbol.asyncIterator]();
    }

    close() {
        this.#java.kill('SIGKILL');
    }

    /**
     * @param {string} topic
     * @param {number} partitions
     * @param {Record<string, string | number>} settings
     */
    async create(topic, partitions = 1, settings = {}) {
        await this.#ask('create', topic, { partitions, settings });
    }

    /**
     * @param {string} topic
     * @param {string} name
     * @param {string} value
     */
    async configure(topic, name, value) {
        await this.#ask('configure', topic, { name, value });
    }

    /**
     * Denies an operation on a topic to all without a login or a certificate. It holds once the topic is created afterwards.
     * @param {string} topic
     * @param {'WRITE' | 'DESCRIBE_CONFIGS'} operation
     */
    async forbid(topic, operation = 'WRITE') {
        await this.#ask('forbid', topic, { operation });
    }

    /**
     * @param {string} topic
     * @returns {Promise<{ leader: number, inSync: number }[]>} for each partition
     */
    describe(topic) {
        return this.#ask('describe', topic);
    }

    /**
     * @param {string} topic
     * @param {string[]} keys
     * @returns {Promise<number[]>} the partition that Java's producer chose for each key
     */
    produce(topic, keys) {
        return this.#ask('produce', topic, { keys });
    }

    /**
     * @param {string} topic
     * @returns {Promise<number>} how many messages were ever appended
     */
    size(topic) {
        return this.#ask('size', topic);
    }

    /**
     * @param {string} topic
     * @returns {Promise<Message[]>} all that it holds now, in each partition's order
     */
    read(topic) {
        return this.#ask('read', topic);
    }

    /**
     * Follows a topic until the values with "n" from 1 to `count` have arrived, or it stays silent. `seconds` is from the first timestamp
     * to the last. The percentiles are milliseconds since each value's "at" (microseconds), without the first `warmUp` messages.
     * @param {string} topic
     * @param {number} count
     * @param {string} counter a field to read instead of "n"
     * @returns {Promise<Tally>}
     */
    tally(topic, count, warmUp = 0, counter = 'n') {
        return this.#ask('tally', topic, { count, warmUp, counter });
    }

    /**
     * @param {string} action
     * @param {string} topic
     */
    async #ask(action, topic, more = {}) {
        this.#java.stdin.write(`${JSON.stringify({ action, topic, ...more })}\n`);
        const { value, done } = await this.#answers.next();
        const { result, error } = done ? { result: null, error: 'the Java client has ended' } : JSON.parse(value);
        if (error) throw new Error(`Kafka, ${action} ${topic}: ${error}`);
        return result;
    }
}
