import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.common.record.internal.MemoryRecords;

/**
 * Writes a segment in the message formats 0 and 1, which no broker accepts any more, to the file in its argument.
 * It prints OFFSET TIMESTAMP KEY VALUE for each record, as Apache Kafka's own decoder reads it.
 */
class OldSegment {
    private static final long CREATED = 1_500_000_000_000L;
    private static final long APPENDED = 1_600_000_000_000L;

    public static void main(String[] args) throws IOException {
        ByteBuffer segment = ByteBuffer.allocate(1 << 20);
        long offset = 0;
        for (String format : new String[] {"0 CreateTime", "1 CreateTime", "1 LogAppendTime"}) {
            byte magic = Byte.parseByte(format.substring(0, 1));
            TimestampType type = TimestampType.forName(format.substring(2));
            for (String codec : new String[] {"none", "gzip", "snappy", "lz4"}) {
                var batch = MemoryRecords.builder(ByteBuffer.allocate(4096), magic, Compression.of(codec).build(), type, offset, APPENDED);
                for (int step : new int[] {1, 3, 1, 2}) { // with gaps, as after compaction
                    byte[] value = step == 2 ? null : (codec + magic).getBytes(UTF_8);
                    batch.appendWithOffset(offset, CREATED + offset, ("k" + offset).getBytes(UTF_8), value);
                    offset += step;
                }
                segment.put(batch.build().buffer());
            }
        }
        byte[] bytes = new byte[segment.flip().remaining()];
        segment.get(bytes);
        Files.write(Path.of(args[0]), bytes);
        for (var r : MemoryRecords.readableRecords(ByteBuffer.wrap(bytes)).records()) {
            System.out.println(r.offset() + " " + r.timestamp() + " " + UTF_8.decode(r.key()) + " " + (r.hasValue() ? UTF_8.decode(r.value()) : ""));
        }
    }
}
