package com.google.type;

/** Confluent's Protobuf library loads this class, which the wheel lacks. No check uses its type. */
public class DateTimeProto {
    public static com.google.protobuf.Descriptors.FileDescriptor getDescriptor() {
        return DateProto.getDescriptor();
    }
}
