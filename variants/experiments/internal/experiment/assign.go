package experiment

import (
	"crypto/sha256"
	"encoding/binary"
)

// Parts is the coverage that includes all units (customers, streams or users). A coverage of 1 includes 0.01 % of them.
const Parts = 10_000

// Variant returns the variant of a unit in the experiment with this ID. It is a pure function, so every process
// computes the same variant without a lookup; docs/format/assignment.md defines it for other languages. Widening the
// coverage changes no variant, and different experiments assign independently of each other.
//
// It returns false if the plan does not cover the unit, or if the unit is empty. Units are compared byte by byte, so
// "Ada" and "ada" are different.
func (p *Plan) Variant(id, unit string) (variant string, covered bool) {
	if unit == "" {
		return "", false
	}

	var stack [256]byte // avoids an allocation for names of usual length
	input := append(stack[:0], id...)
	input = append(input, 0)
	input = append(input, unit...)
	digest := sha256.Sum256(input)

	// Four bytes of the hash place the unit in the range from 0 to Parts-1, which is compared with the coverage. The
	// product is below 2^53, so JavaScript's numbers can represent it exactly.
	part := uint64(binary.BigEndian.Uint32(digest[4:8])) * Parts >> 32
	if p.Coverage != nil && part >= uint64(max(0, *p.Coverage)) {
		return "", false
	}
	if digest[0] < 128 { // the first bit of the hash selects the variant
		return p.Control, true
	}

	return p.Candidate, true
}

// Shown is the variant that a unit sees in an experiment. The name of the type appears in the OpenAPI document.
type Shown struct {
	// Variant is the variant that serves the unit. For a unit that is not assigned, it is the aggregate type's default,
	// or the variant that another experiment assigned.
	Variant string `json:"variant"`
	// Assigned reports whether the unit takes part in the experiment and is measured. It is false if the experiment is
	// not running, if its plan does not cover the unit, or if an experiment that was started earlier covers the unit.
	Assigned   bool   `json:"assigned"`
	Experiment string `json:"experiment"`
	Status     string `json:"status"`
}
