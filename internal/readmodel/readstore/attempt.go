package readstore

// Attempt selects one of the outcomes of a command ID, which has one outcome for each time that it was sent.
type Attempt struct {
	// CommandID also selects the attempts with its other spelling (see wire.AppendOtherSpelling).
	CommandID string
	// Offset is the offset of the command's record. Nil selects the accepted attempt, or else the last one.
	Offset *int64
}
