package personaldata

import "time"

// Remainder is a place in which erased data can still exist.
type Remainder struct {
	// Place identifies the kind of place, such as "commands", "outcomes" or "snapshots".
	// https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/personal-data.md lists all of them.
	Place string `json:"place"`
	// Until is the time by which the data is gone from that place if the system keeps running. It is zero if the data
	// stays until somebody acts.
	Until time.Time `json:"until,omitzero"`
	// Description says what remains and what removes it, in a sentence for people.
	Description string `json:"description"`
}
