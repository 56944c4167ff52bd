import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** What the checks with Kafka's Java client share. UNDERPIN_KAFKA lists the brokers. */
class Support {
    static final Duration POLL = Duration.ofMillis(50);
    static final Admin ADMIN = Admin.create(settings());

    interface Step {
        void run() throws Exception;
    }

    /** Runs the static methods named test… of the classes that the arguments name. */
    public static void main(String[] classes) throws Exception {
        int failures = 0;
        for (String name : classes) {
            for (var test : Class.forName(name).getDeclaredMethods()) {
                if (!test.getName().startsWith("test")) continue;
                try {
                    test.invoke(null);
                    System.out.println(test.getName() + ": ok");
                } catch (java.lang.reflect.InvocationTargetException failure) {
                    System.out.println(test.getName() + ": FAILED");
                    failure.getCause().printStackTrace(System.out);
                    failures++;
                }
            }
        }
        System.exit(failures);
    }

    /** A client's settings, with more of them as keys and values in turn. */
    static Map<String, Object> settings(Object... more) {
        Map<String, Object> all = new HashMap<>();
        all.put("bootstrap.servers", System.getenv("UNDERPIN_KAFKA"));
        for (int at = 0; at < more.length; at += 2) all.put((String) more[at], more[at + 1]);
        return all;
    }

    static String name(String prefix) {
        return prefix + "-" + UUID.randomUUID().toString().substring(0, 8);
    }

    static String topic(int partitions) throws Exception {
        var topic = new NewTopic(name("topic"), partitions, (short) 3);
        ADMIN.createTopics(List.of(topic)).all().get();
        return topic.name();
    }

    static KafkaProducer<String, String> producer(Object... more) {
        return new KafkaProducer<>(settings(more), new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> consumer(Object... more) {
        var settings = settings(more);
        settings.putAll(Map.of("auto.offset.reset", "earliest", "fetch.max.wait.ms", 50));
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    static void produce(String topic, String... values) throws Exception {
        try (var producer = producer()) {
            for (String value : values) producer.send(new ProducerRecord<>(topic, 0, null, value)).get();
        }
    }

    /** The committed values of a topic's first partition. */
    static List<String> committed(String topic) throws Exception {
        var partition = new TopicPartition(topic, 0);
        List<String> values = new ArrayList<>();
        try (var consumer = consumer("isolation.level", "read_committed")) {
            consumer.assign(List.of(partition));
            long end = consumer.endOffsets(List.of(partition)).get(partition);
            until("the end of " + topic, () -> {
                consumer.poll(POLL).forEach(record -> values.add(record.value()));
                return consumer.position(partition) >= end;
            });
        }
        return values;
    }

    static void until(String what, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.MINUTES.toNanos(2);
        while (!condition.call()) {
            if (System.nanoTime() > deadline) throw new AssertionError("waited in vain for " + what);
            Thread.sleep(20);
        }
    }

    static void same(Object expected, Object seen) {
        if (!Objects.equals(expected, seen)) throw new AssertionError("expected " + expected + ", got " + seen);
    }

    /** Whether a step fails with this exception, or with one that it has caused. */
    static boolean isRefused(Class<?> expected, Step step) throws Exception {
        try {
            step.run();
            return false;
        } catch (Exception failure) {
            for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
                if (expected.isInstance(cause)) return true;
            }
            throw failure;
        }
    }

    static void fails(Class<?> expected, Step step) throws Exception {
        if (!isRefused(expected, step)) throw new AssertionError("expected " + expected.getSimpleName());
    }
}
