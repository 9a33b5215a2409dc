package config

// Nearest returns the candidate with the fewest edits from s, or "" if all need more than one edit per three letters of
// s. Leave out a prefix that all candidates share, because the prefix would make every candidate look similar.
func Nearest(s string, candidates []string) string {
	best, distance := "", len(s)/3
	for _, c := range candidates {
		if d := editDistance(s, c); d < distance || d == distance && best == "" {
			best, distance = c, d
		}
	}

	return best
}

// editDistance is the number of insertions, deletions, substitutions and swaps of neighbours that turn a into b
// (optimal string alignment).
func editDistance(a, b string) int {
	before := make([]int, len(b)+1)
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
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}

		// Move the rows up, and reuse the oldest row for the next iteration.
		oldest := before
		before = above
		above = row
		row = oldest
	}

	return above[len(b)]
}
