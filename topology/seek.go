package topology

// Seek is an operator's move of a subscriber or a reactor in one partition. The zero value means that there has been
// none.
type Seek struct {
	// Number grows with each seek in a partition.
	Number int64 `json:"number"`
	// To is the offset after the seek. From is the first offset that the consumer has certainly never read.
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// First is the first offset of the replay. It is before To if events of an earlier replay are unfinished.
	First int64 `json:"first,omitempty"`
	// SkipsWaiting is true if the seek has removed the waiting events before To.
	SkipsWaiting bool `json:"skipsWaiting,omitempty"`
}

// IsReadAgain reports whether the event at an offset may have been read before the seek.
func (s Seek) IsReadAgain(offset int64) bool { return s.First <= offset && offset < s.From }

// Next returns the seek that follows s, and that moves the consumer to the offset to. unread is the first offset that
// the consumer has not read since s, and end is the end of the partition. unfinished contains the offsets of the dead
// letters and waiting events. The rest of an earlier replay stays a replay.
func (s Seek) Next(to, unread, end int64, unfinished []int64) Seek {
	// From can be beyond the end if the log has lost events.
	next := Seek{Number: s.Number + 1, From: max(unread, min(s.From, end)), To: to, First: to}
	for _, offset := range unfinished {
		if s.IsReadAgain(offset) {
			next.First = min(next.First, offset)
		}
	}

	return next
}
