// Package maxsize defines the limits of IDs, metadata and commands. All lengths are in bytes.
package maxsize

const (
	// StreamID is the maximum length of a stream's ID.
	StreamID = 128
	// Tenant is the maximum length of a tenant's ID.
	Tenant = 64
	// StreamKey allows for a tenant, an aggregate name of up to 41 bytes, and a stream ID, separated by slashes.
	StreamKey = Tenant + 1 + 41 + 1 + StreamID

	// MetadataPairs is the maximum number of pairs in event.Metadata. The limits are small, because each event of a
	// command stores a copy.
	MetadataPairs = 8
	// MetadataKey is the maximum length of a key in event.Metadata.
	MetadataKey = 32
	// MetadataValue is the maximum length of a value in event.Metadata.
	MetadataValue = 128
)

// Command returns the maximum size of a command's body, for the maximum size of an event.
func Command(eventBytes int) int {
	const fitsDefaultRecord = 960_000 // with its headers, under Kafka's default limits
	return max(fitsDefaultRecord, eventBytes)
}
