import java.io.InputStream;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.server.log.remote.storage.*;

/** Kafka's remote storage for tests, with the latency of an object store that has no cache. */
public class SlowStorage implements RemoteStorageManager {
    private static final long READ_MILLIS = 50;

    private final LocalTieredStorage files = new LocalTieredStorage();

    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int from) throws RemoteStorageException {
        return fetchLogSegment(segment, from, segment.segmentSizeInBytes());
    }

    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int from, int to)
            throws RemoteStorageException {
        try {
            Thread.sleep(READ_MILLIS);
        } catch (InterruptedException e) {
            throw new RemoteStorageException(e);
        }
        return files.fetchLogSegment(segment, from, to);
    }

    public InputStream fetchIndex(RemoteLogSegmentMetadata segment, IndexType type) throws RemoteStorageException {
        return files.fetchIndex(segment, type);
    }

    public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(
            RemoteLogSegmentMetadata segment, LogSegmentData data) throws RemoteStorageException {
        return files.copyLogSegmentData(segment, data);
    }

    public void deleteLogSegmentData(RemoteLogSegmentMetadata segment) throws RemoteStorageException {
        files.deleteLogSegmentData(segment);
    }

    public void configure(Map<String, ?> settings) {
        files.configure(settings);
    }

    public void close() {
        files.close();
    }
}
