package listing

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
)

// The limits of a tsvector: https://www.postgresql.org/docs/current/textsearch-limitations.html
const (
	positionBits        = 14
	maxPosition         = 1<<positionBits - 1
	maxPositionsPerTerm = 255
)

// occurrence is a term at a position of a tsvector.
type occurrence struct {
	term           string
	position, rank int
}

// occurrences returns the result of Words with positions. It skips a position between two texts, so that no phrase
// spans both texts. The result is empty if view is nil, or if the list cannot be searched.
func (l *List) occurrences(id event.StreamID, view EncodedView) []occurrence {
	if len(l.SearchFields) == 0 || view == nil {
		return nil
	}

	const usualCount, overheadBytes = 16, 10
	found := make([]occurrence, 0, usualCount)
	var position, size int
	add := func(token fulltext.Token, position, rank int) {
		size += (1 + len(token.Parts)) * (len(token.Term) + overheadBytes)
		if size > maxBytes {
			return
		}

		found = append(found, occurrence{term: token.Term, position: position, rank: rank})
		for _, part := range token.Parts {
			found = append(found, occurrence{term: part, position: position, rank: rank})
		}
	}
	l.Words(id, inEncoded(view), func(rank int, terms []fulltext.Token) {
		if len(terms) == 1 && position > sparePositions {
			add(terms[0], maxPosition, Ranks-1) // a position has only one rank
			return
		}

		for _, token := range terms {
			position++
			add(token, position, rank)
		}

		position++
	})
	continueFrequentTerms(found)
	return found
}

// sparePositions is the position after which all texts of one word share maxPosition. These texts contain no phrases.
// All other texts need at most three positions for two words, so maxWords fit.
const sparePositions = maxPosition - maxWords*3/2 - 10

// continuation separates a term from the number of its continuation. No term contains it.
const continuation = " "

// continueFrequentTerms renames the occurrences that exceed maxPositionsPerTerm: "the" continues as "the 1", "the 2"
// and so on. PostgreSQL would otherwise drop their positions, and miss their phrases (see Query).
func continueFrequentTerms(all []occurrence) {
	if len(all) <= maxPositionsPerTerm {
		return
	}

	counts := map[string]int{}
	for i, o := range all {
		if number := counts[o.term] / maxPositionsPerTerm; number > 0 {
			all[i].term += continuation + strconv.Itoa(number)
		}

		counts[o.term]++
	}
}

// rankLabels contains the letter by which a tsvector marks each rank.
const rankLabels = "ABCD"

// Vector returns the words of a stream in the text form of a tsvector.
func (l *List) Vector(id event.StreamID, view EncodedView) string {
	var vector strings.Builder
	for _, o := range l.occurrences(id, view) {
		writeLexeme(&vector, o.term)
		vector.WriteByte(':')
		vector.WriteString(strconv.Itoa(o.position))
		vector.WriteByte(rankLabels[o.rank])
		vector.WriteByte(' ')
	}

	return vector.String()
}

// BinaryVector returns the same tsvector as Vector in the binary format, which the server does not normalize: the
// number of distinct terms, and then each term with its positions in ascending order.
func (l *List) BinaryVector(id event.StreamID, view EncodedView) []byte {
	rest := l.occurrences(id, view)
	slices.SortFunc(rest, func(a, b occurrence) int {
		return cmp.Or(strings.Compare(a.term, b.term), a.position-b.position)
	})
	rest = slices.Compact(rest)

	const countBytes, usualTermBytes = 4, 16
	vector := make([]byte, countBytes, countBytes+usualTermBytes*len(rest))
	var termCount uint32
	for len(rest) > 0 {
		end := 1
		for end < len(rest) && rest[end].term == rest[0].term {
			end++
		}

		vector = appendTerm(vector, rest[:end])
		termCount++
		rest = rest[end:]
	}

	binary.BigEndian.PutUint32(vector, termCount)
	return vector
}

// appendTerm appends the occurrences of one term to a binary tsvector.
func appendTerm(vector []byte, occurrences []occurrence) []byte {
	vector = append(vector, occurrences[0].term...)
	vector = append(vector, 0)
	vector = binary.BigEndian.AppendUint16(vector, uint16(len(occurrences)))
	for _, o := range occurrences {
		weight := Ranks - 1 - o.rank
		vector = binary.BigEndian.AppendUint16(vector, uint16(weight<<positionBits|o.position))
	}

	return vector
}
