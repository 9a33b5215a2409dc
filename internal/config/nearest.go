package config

// Nearest returns the candidate that is most similar to name, for a "did you mean" hint. It returns "" if every
// candidate needs more than one edit per three letters of name. Leave out a prefix that all candidates share, because
// the prefix would make every candidate look similar.
func Nearest(name string, candidates []string) string {
	const lettersPerEdit = 3
	best := ""
	bestDistance := len(name) / lettersPerEdit
	for _, candidate := range candidates {
		distance := editDistance(name, candidate)
		if distance < bestDistance || (distance == bestDistance && best == "") {
			best, bestDistance = candidate, distance
		}
	}

	return best
}

// editDistance is the number of insertions, deletions, substitutions and swaps of neighbours that turn a into b
// (optimal string alignment).
func editDistance(a, b string) int {
	// The cell (i, j) of the table is the distance between a[:i] and b[:j]. Only the last three rows are kept.
	twoAbove := make([]int, len(b)+1)
	above := make([]int, len(b)+1)
	row := make([]int, len(b)+1)
	for j := range above {
		above[j] = j
	}

	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}

			row[j] = min(above[j]+1, row[j-1]+1, above[j-1]+cost)
			isSwap := i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]
			if isSwap {
				row[j] = min(row[j], twoAbove[j-2]+1)
			}
		}

		// Move the rows up, and reuse the oldest row for the next iteration.
		oldest := twoAbove
		twoAbove = above
		above = row
		row = oldest
	}

	return above[len(b)]
}
