package plan

import (
	"slices"
	"strings"
	"unicode"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// A spreadsheet turns 008 into 8, which is another key. To notice that without a search for every possible spelling, an
// import remembers the lengths with which each part of its keys has been written.

// separatesParts reports whether a character ends a part of a key. A decimal is one part, because 2.05 and 2.5 differ.
func separatesParts(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '.' && r != ','
}

// Digits describes how the whole numbers in some keys are written, for each part of the keys.
type Digits []jobs.DigitCounts

// IsNumber reports whether a text consists of digits.
func IsNumber(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

// withoutZeros removes the leading zeros of a whole number.
func withoutZeros(number string) string {
	last := len(number) - 1
	return strings.TrimLeft(number[:last], "0") + number[last:]
}

// Add notes the numbers in a key.
func (d *Digits) Add(key string) {
	for i, part := range strings.FieldsFunc(key, separatesParts) {
		if !IsNumber(part) {
			continue
		}

		counts := d.at(i)
		if part == withoutZeros(part) {
			counts.Plain = with(counts.Plain, len(part))
		} else {
			counts.Padded = with(counts.Padded, len(part))
		}
	}
}

// Merge adds the lengths of other keys.
func (d *Digits) Merge(other Digits) {
	for i, added := range other {
		counts := d.at(i)
		counts.Plain = with(counts.Plain, added.Plain...)
		counts.Padded = with(counts.Padded, added.Padded...)
	}
}

func (d *Digits) at(part int) *jobs.DigitCounts {
	for len(*d) <= part {
		*d = append(*d, jobs.DigitCounts{})
	}

	return &(*d)[part]
}

func with(set []int, added ...int) []int {
	for _, length := range added {
		if i, isPresent := slices.BinarySearch(set, length); !isPresent {
			set = slices.Insert(set, i, length)
		}
	}

	return set
}

// IsAmbiguous reports whether two of the keys can differ only in their leading zeros.
func (d Digits) IsAmbiguous() bool {
	return slices.ContainsFunc(d, func(counts jobs.DigitCounts) bool {
		return len(counts.Padded) > 1 ||
			(len(counts.Padded) == 1 && len(counts.Plain) > 0 && counts.Plain[0] < counts.Padded[0])
	})
}

// OtherSpellings returns the keys that have the noted lengths, and differ from a key only in their leading zeros.
func (d Digits) OtherSpellings(key string) []string {
	spellings := []string{""}
	rest := key
	for i, part := range strings.FieldsFunc(key, separatesParts) {
		separator, after, _ := strings.Cut(rest, part)
		rest = after
		alternatives := []string{part}
		if IsNumber(part) && i < len(d) {
			alternatives = spellingsOf(part, d[i])
		}

		var longer []string
		for _, beginning := range spellings {
			for _, alternative := range alternatives {
				longer = append(longer, beginning+separator+alternative)
			}
		}

		spellings = longer
	}

	for i := range spellings {
		spellings[i] += rest
	}

	return slices.DeleteFunc(spellings, func(spelling string) bool { return spelling == key })
}

func spellingsOf(number string, counts jobs.DigitCounts) (spellings []string) {
	plain := withoutZeros(number)
	if slices.Contains(counts.Plain, len(plain)) {
		spellings = append(spellings, plain)
	}

	for _, length := range counts.Padded {
		if length > len(plain) {
			spellings = append(spellings, strings.Repeat("0", length-len(plain))+plain)
		}
	}

	return spellings
}
