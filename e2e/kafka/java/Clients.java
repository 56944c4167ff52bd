import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The producer, the consumers and transactions. */
class Clients extends Support {
    static void testEveryCodecKeepsTheOrder() throws Exception {
        String orders = topic(1);
        List<String> sent = new ArrayList<>();
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            try (var producer = producer("compression.type", codec)) {
                for (int count = 0; count < 200; count++) {
                    sent.add(codec + count);
                    producer.send(new ProducerRecord<>(orders, codec + count));
                }
            }
        }
        same(sent, committed(orders));
    }

    static void testATimestampInMicrosecondsIsRefused() throws Exception {
        var record = new ProducerRecord<>(topic(1), 0, System.currentTimeMillis() * 1000, "k", "v");
        try (var producer = producer()) {
            fails(InvalidTimestampException.class, () -> producer.send(record).get());
        }
    }

    static void testProducersOutliveTheirTopic() throws Exception {
        String orders = topic(1);
        try (var plain = producer(); var transactional = producer("transactional.id", name("txn"))) {
            transactional.initTransactions();
            plain.send(new ProducerRecord<>(orders, "old")).get();
            same(true, transact(transactional, orders, "old"));
            ADMIN.deleteTopics(List.of(orders)).all().get();
            // A producer's request for metadata may have created it already.
            var again = List.of(new NewTopic(orders, 1, (short) 3));
            isRefused(TopicExistsException.class, () -> ADMIN.createTopics(again).all().get());
            plain.send(new ProducerRecord<>(orders, "plain")).get();
            same(true, transact(transactional, orders, "new"));
        }
        same(List.of("plain", "new"), committed(orders));
    }

    static void testAProducerAbortsATransactionThatHasTimedOutAndGoesOn() throws Exception {
        for (String next : List.of("same partition", "other partition", "commit at once")) {
            int timeout = 2000;
            while (!goesOnAfterATimeout(next, timeout)) timeout *= 4;
        }
    }

    /** Returns false if a transaction that should have succeeded took longer than the timeout. */
    static boolean goesOnAfterATimeout(String next, int timeout) throws Exception {
        String orders = topic(1), id = name("txn");
        String target = next.equals("other partition") ? topic(1) : orders;
        try (var producer = producer("transactional.id", id, "transaction.timeout.ms", timeout)) {
            producer.initTransactions();
            long start = System.currentTimeMillis();
            producer.beginTransaction();
            var slow = producer.send(new ProducerRecord<>(orders, "slow"));
            producer.flush();
            if (System.currentTimeMillis() - start >= timeout) return false;
            slow.get();
            until("the timeout", () -> state(id) == TransactionState.COMPLETE_ABORT);
            var late = producer.send(new ProducerRecord<>(target, "late"));
            fails(InvalidProducerEpochException.class, next.equals("commit at once") ? producer::commitTransaction : late::get);
            producer.abortTransaction();
            start = System.currentTimeMillis();
            boolean isCommitted = transact(producer, orders, "again");
            if (System.currentTimeMillis() - start >= timeout) return false;
            same(true, isCommitted);
        }
        same(List.of("again"), committed(orders));
        return true;
    }

    static void testATransactionCommitsRecordsAndOffsetsAndCanBeInspected() throws Exception {
        String orders = topic(1), id = name("txn"), group = name("group");
        var partition = new TopicPartition(orders, 0);
        produce(orders, "plain");
        try (var producer = producer("transactional.id", id)) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(orders, "kept")).get();
            var offsets = Map.of(partition, new OffsetAndMetadata(1, Optional.of(7), "note"));
            try (var consumer = consumer("group.id", group)) {
                producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
            }
            var listed = ADMIN.listTransactions(new ListTransactionsOptions().filterOnTransactionalIdPattern(id)).all().get();
            same(List.of(id), listed.stream().map(TransactionListing::transactionalId).toList());
            var active = ADMIN.describeProducers(List.of(partition)).all().get().get(partition).activeProducers();
            var open = active.stream().filter(one -> one.currentTransactionStartOffset().isPresent()).toList();
            same(List.of(2, 1), List.of(active.size(), open.size()));
            same(listed.iterator().next().producerId(), open.get(0).producerId());
            same(OptionalLong.of(1), open.get(0).currentTransactionStartOffset());
            producer.commitTransaction();
            same(offsets, ADMIN.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get());
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(orders, "fenced")).get();
            ADMIN.fenceProducers(List.of(id)).all().get();
            fails(ProducerFencedException.class, producer::commitTransaction);
        }
        try (var producer = producer("transactional.id", id)) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(orders, "terminated")).get();
            ADMIN.forceTerminateTransaction(id).result().get();
            fails(ProducerFencedException.class, producer::commitTransaction);
        }
        same(List.of("plain", "kept"), committed(orders));
    }

    static void testAGroupChangesItsProtocolInARollingRestart() throws Exception {
        for (var assignor : List.of(RangeAssignor.class, CooperativeStickyAssignor.class)) {
            String orders = topic(6), group = name("group");
            var seen = new ConcurrentLinkedQueue<String>();
            var members = new ArrayDeque<Member>();
            List<String> sent = new ArrayList<>();
            try (var producer = producer()) {
                for (var type : List.of(GroupType.CLASSIC, GroupType.CONSUMER, GroupType.CLASSIC)) {
                    for (int restart = 0; restart < 2; restart++) {
                        if (members.size() == 2) members.remove().close();
                        members.add(new Member(orders, seen, type == GroupType.CONSUMER
                            ? consumer("group.id", group, "group.protocol", "consumer")
                            : consumer("group.id", group, "heartbeat.interval.ms", 100, "partition.assignment.strategy", assignor.getName())));
                        until("an even assignment", () -> {
                            sent.add(Integer.toString(sent.size()));
                            producer.send(new ProducerRecord<>(orders, sent.size() % 6, null, sent.get(sent.size() - 1)));
                            return members.stream().allMatch(member -> member.check() == 6 / members.size());
                        });
                        // The group is classic only while all its members are.
                        var expected = restart == 0 && members.size() == 2 ? GroupType.CONSUMER : type;
                        until("a stable group of the type " + expected, () -> {
                            var described = ADMIN.describeConsumerGroups(List.of(group)).all().get().get(group);
                            return described.type() == expected && described.groupState() == GroupState.STABLE;
                        });
                    }
                }
            }
            until("all records", () -> seen.containsAll(sent));
            same(sent.size(), seen.size());
            for (Member member : members) member.close();
        }
    }

    static void testAShareGroupObeysItsSettingsAndItsAdministrator() throws Exception {
        String orders = topic(1), group = name("share");
        var partition = new TopicPartition(orders, 0);
        var resource = new ConfigResource(ConfigResource.Type.GROUP, group);
        Administration.set(resource, "share.delivery.count.limit", "2");
        Administration.set(resource, "share.record.lock.duration.ms", "60000");
        fails(InvalidConfigurationException.class, () -> Administration.set(resource, "share.delivery.count.limit", "0"));
        same("2", ADMIN.describeConfigs(List.of(resource)).all().get().get(resource).get("share.delivery.count.limit").value());
        produce(orders, "a", "poison", "b");
        List<String> seen = new ArrayList<>();
        try (var consumer = shareConsumer(group, orders)) {
            until("the end of the queue", () -> {
                for (var record : consumer.poll(POLL)) {
                    seen.add(record.value());
                    consumer.acknowledge(record, record.value().equals("poison") ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT);
                }
                consumer.commitSync();
                return shareOffsets(group).containsKey(partition) && shareOffsets(group).get(partition).startOffset() == 3;
            });
            same(List.of("a", "b", "poison", "poison"), seen.stream().sorted().toList());
            same(Optional.of(60_000), consumer.acquisitionLockTimeoutMs());
            var described = ADMIN.describeShareGroups(List.of(group)).all().get().get(group);
            same(GroupState.STABLE, described.groupState());
            same(Set.of(partition), described.members().iterator().next().assignment().topicPartitions());
            fails(GroupNotEmptyException.class, () -> ADMIN.alterShareGroupOffsets(group, Map.of(partition, 0L)).all().get());
            fails(GroupNotEmptyException.class, () -> ADMIN.deleteShareGroups(List.of(group)).all().get());
        }
        same(true, ADMIN.listGroups(ListGroupsOptions.forShareGroups()).all().get().stream().anyMatch(one -> one.groupId().equals(group)));
        ADMIN.alterShareGroupOffsets(group, Map.of(partition, 2L)).all().get();
        same(Optional.of(1L), shareOffsets(group).get(partition).lag());
        try (var consumer = shareConsumer(group, orders)) {
            seen.clear();
            until("a record", () -> {
                consumer.poll(POLL).forEach(record -> seen.add(record.value()));
                return !seen.isEmpty();
            });
            same(List.of("b"), seen);
        }
        ADMIN.deleteShareGroupOffsets(group, Set.of(orders)).all().get();
        same(Map.of(), shareOffsets(group));
        ADMIN.alterShareGroupOffsets(group, Map.of(partition, 1L)).all().get();
        ADMIN.deleteShareGroups(List.of(group)).all().get();
        fails(GroupIdNotFoundException.class, () -> ADMIN.describeShareGroups(List.of(group)).all().get());
    }

    static KafkaShareConsumer<String, String> shareConsumer(String group, String topic) {
        var settings = settings("group.id", group, "share.acknowledgement.mode", "explicit");
        var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        return consumer;
    }

    static Map<TopicPartition, SharePartitionOffsetInfo> shareOffsets(String group) throws Exception {
        return ADMIN.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec())).partitionsToOffsetInfo(group).get();
    }

    static TransactionState state(String id) throws Exception {
        return ADMIN.describeTransactions(List.of(id)).description(id).get().state();
    }

    /** Sends a value in a transaction. Returns false if that had to be aborted. */
    static boolean transact(Producer<String, String> producer, String topic, String value) {
        producer.beginTransaction();
        try {
            producer.send(new ProducerRecord<>(topic, value));
            producer.commitTransaction();
            return true;
        } catch (KafkaException failure) {
            producer.abortTransaction();
            return false;
        }
    }

    /** A consumer that polls in a thread of its own. */
    static class Member {
        volatile boolean isStopping;
        volatile int partitions;
        final FutureTask<Void> task;

        Member(String topic, Queue<String> seen, Consumer<String, String> consumer) {
            task = new FutureTask<>(() -> {
                try (consumer) {
                    consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
                        public void onPartitionsAssigned(Collection<TopicPartition> assigned) {}

                        // Automatic commits leave out what a cooperative member reads during a rebalance.
                        public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
                            try {
                                consumer.commitSync();
                            } catch (RebalanceInProgressException failure) {
                                // The last member may stop in the rebalance after the other has left.
                                if (!isStopping) throw failure;
                            }
                        }
                    });
                    while (!isStopping) {
                        consumer.poll(POLL).forEach(record -> seen.add(record.value()));
                        partitions = consumer.assignment().size();
                    }
                }
                return null;
            });
            new Thread(task).start();
        }

        /** How many partitions it has. It fails if the consumer has. */
        int check() {
            try {
                if (task.isDone()) task.get();
                return partitions;
            } catch (Exception failure) {
                throw new AssertionError(failure);
            }
        }

        void close() throws Exception {
            isStopping = true;
            task.get();
        }
    }
}
