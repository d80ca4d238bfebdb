// A source for Kafka Connect: the lines of a growing file, ten at a time. Its settings are `file` and `topic`.

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

public class Lines extends SourceConnector {
    Map<String, String> settings;

    public String version() { return "1"; }
    public ConfigDef config() { return new ConfigDef(); }
    public void start(Map<String, String> given) { settings = given; }
    public void stop() {}
    public Class<Reader> taskClass() { return Reader.class; }
    public List<Map<String, String>> taskConfigs(int most) { return List.of(settings); }

    public static class Reader extends SourceTask {
        static final Map<String, String> SOURCE = Map.of("source", "file");
        Map<String, String> settings;
        long done;

        public String version() { return "1"; }
        public void stop() {}

        public void start(Map<String, String> given) {
            settings = given;
            var offset = context.offsetStorageReader().offset(SOURCE);
            done = offset == null ? 0 : (long) offset.get("done");
        }

        public List<SourceRecord> poll() throws InterruptedException {
            Thread.sleep(20);
            try (var lines = Files.lines(Path.of(settings.get("file")))) {
                return lines.skip(done).limit(10).map(this::record).toList();
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        }

        SourceRecord record(String line) {
            return new SourceRecord(SOURCE, Map.of("done", ++done), settings.get("topic"), Schema.STRING_SCHEMA, line);
        }
    }
}
