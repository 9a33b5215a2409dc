// Package maxsize defines the limits of IDs and metadata. All lengths are in bytes.
package maxsize

const (
	// StreamID and Tenant are the maximum lengths of these IDs.
	StreamID = 128
	Tenant   = 64
	// StreamKey allows for a tenant, an aggregate name of up to 41 bytes, and a stream ID, separated by slashes.
	StreamKey = Tenant + 1 + 41 + 1 + StreamID

	// MetadataPairs is the maximum number of pairs in event.Metadata. The limits are small, because each event of a
	// command stores a copy.
	MetadataPairs = 8
	MetadataKey   = 32
	MetadataValue = 128
)
