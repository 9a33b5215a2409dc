package foreigntopic

// NoEpoch stands for a leader epoch that is not known.
const NoEpoch int32 = -1

// Position is the point in a partition at which reading continues.
type Position struct {
	// Offset is the next offset to read.
	Offset int64
	// Epoch is a leader epoch in which the partition has reached Offset, or NoEpoch. A partition that loses records
	// gives their offsets to new records. The loss then shows only in that this epoch ends before Offset (KIP-320).
	Epoch int32
}

// Leader is the broker that leads a partition.
type Leader struct {
	// ID is -1 if the partition has no leader.
	ID int32
	// Epoch grows with each election.
	Epoch int32
}
