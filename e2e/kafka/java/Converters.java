import io.confluent.connect.avro.AvroConverter;
import io.confluent.connect.protobuf.ProtobufConverter;
import io.confluent.kafka.schemaregistry.avro.AvroSchema;
import io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import io.confluent.kafka.schemaregistry.client.rest.exceptions.RestClientException;
import java.math.BigDecimal;
import java.util.*;
import java.util.function.Supplier;
import org.apache.kafka.connect.data.*;
import org.apache.kafka.connect.storage.Converter;

/** Confluent's converters and registry client. UNDERPIN_HTTP is the registry. */
class Converters extends Support {
    static final String REGISTRY = System.getenv("UNDERPIN_HTTP");

    static void testConnectsTypesSurviveAvroAndProtobuf() throws Exception {
        Schema schema = SchemaBuilder.struct().name("Order")
            .field("price", Decimal.schema(2))
            .field("count", Schema.INT16_SCHEMA)
            .field("placed", Timestamp.SCHEMA)
            .field("tags", SchemaBuilder.array(Schema.STRING_SCHEMA).build())
            .build();
        Struct order = new Struct(schema)
            .put("price", new BigDecimal("12.50"))
            .put("count", (short) 3)
            .put("placed", new java.util.Date(1_700_000_000_000L))
            .put("tags", List.of("tea"));
        for (Supplier<Converter> kind : List.<Supplier<Converter>>of(AvroConverter::new, ProtobufConverter::new)) {
            // The reader has its own cache, so it fetches the schema from the registry.
            Converter writer = kind.get(), reader = kind.get();
            for (Converter one : List.of(writer, reader)) one.configure(Map.of("schema.registry.url", REGISTRY), false);
            String topic = name("orders");
            Struct read = (Struct) reader.toConnectData(topic, writer.fromConnectData(topic, schema, order)).value();
            for (Field field : schema.fields()) same(order.get(field.name()), read.get(field.name()));
        }
    }

    static void testOnlyAnImportTakesAnAvroDefaultOfTheWrongType() throws Exception {
        String subject = name("old");
        var schema = new AvroSchema("""
            {"type": "record", "name": "Old", "fields": [{"name": "a", "type": "string", "default": null}]}""");
        var client = new CachedSchemaRegistryClient(REGISTRY, 10);
        fails(RestClientException.class, () -> client.register(subject, schema));
        client.setMode("IMPORT", subject);
        same(9000, client.register(subject, schema, 1, 9000));
        client.setMode("READWRITE", subject);
        var producer = new CachedSchemaRegistryClient(REGISTRY, 10);
        same(9000, producer.register(subject, schema));
        same(schema.canonicalString(), new CachedSchemaRegistryClient(REGISTRY, 10).getSchemaById(9000).canonicalString());
    }
}
