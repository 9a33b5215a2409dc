package password

import (
	_ "embed" // common.txt
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// maxGuessablePieces is the largest number of pieces (see countPieces) at which a password is still too easy to guess.
// Attackers try passwords of one or two pieces first.
const maxGuessablePieces = 2

// commonText contains the words that common passwords consist of, compiled by hand from lists of the most frequently
// leaked passwords.
//
//go:embed common.txt
var commonText string

// commonWords contains the words of commonText, converted by fold. longestCommonWord is the length of the longest word
// in bytes.
var commonWords, longestCommonWord = func() (map[string]bool, int) {
	words, longest := map[string]bool{}, 0
	for line := range strings.SplitSeq(commonText, "\n") {
		if strings.HasPrefix(line, "#") {
			continue
		}

		for w := range strings.FieldsSeq(line) {
			_, w = fold(w)
			words[w] = true
			longest = max(longest, len(w))
		}
	}

	return words, longest
}()

// unleet undoes "leetspeak", such as "p4ssw0rd", byte for byte. The digit "1" can stand for "i" or "l", so all three
// become "i".
var unleet = strings.NewReplacer("0", "o", "1", "i", "3", "e", "4", "a", "5", "s", "7", "t", "8", "b", "@", "a", "$",
	"s", "!", "i", "|", "i", "l", "i")

// fold returns two simplified forms of a password. The first form is lower case without accents. The second form also
// turns digits and signs back into the letters that they commonly replace. Both forms have the same length. They are
// only for checking the strength of a password, not for hashing it.
func fold(s string) (plain, words string) {
	plain = strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Mn, r) {
			return -1
		}

		return unicode.ToLower(r)
	}, norm.NFKD.String(s))
	return plain, unleet.Replace(plain)
}

// runs are sequences of neighbouring keys, letters and digits, forwards and backwards.
var runs = func() []string {
	rows := []string{
		"01234567890", "abcdefghijklmnopqrstuvwxyz", "!@#$%^&*()_+", "qwertyuiop[]", "asdfghjkl;'", "zxcvbnm,./",
		"qwertzuiop", "yxcvbnm", "azertyuiop", "qsdfghjklm", "wxcvbn", "qazwsxedcrfvtgbyhnujmikolp",
		"zaqxswcdevfrbgtnhymju",
		"1qaz2wsx3edc4rfv5tgb6yhn7ujm8ik,9ol.0p;/", "1q2w3e4r5t6y7u8i9o0p", "q1w2e3r4t5y6u7i8o9p0", "147258369",
		"789456123", "159753",
	}
	for _, row := range rows {
		back := []byte(row)
		slices.Reverse(back)
		rows = append(rows, string(back))
	}

	return rows
}()

// Limits for the pieces that countPieces recognises.
const (
	// minRun is the minimum length of a run, such as "qwer".
	minRun = 4
	// maxNumber is the maximum number of digits that count as one piece.
	maxNumber = 8
	// maxYear is the maximum number of digits at the start or the end of a password that count as no piece at all.
	maxYear = 4
	// maxRepeat is the length of the longest repeated part that is detected. It limits the work on long passwords.
	maxRepeat = 64
)

// countPieces returns the minimum number of pieces that make up a password, but at most limit. The plain and words
// arguments are the two results of fold. A piece is a common word, a run of at least four characters on a keyboard or
// in the alphabet, a number of up to eight digits, or any other character. Signs between words, a number of up to four
// digits at either end, and an immediate repetition do not count as pieces.
func countPieces(plain, words string, limit int) int {
	// minPieces[i] is the minimum number of pieces for the first i bytes.
	minPieces := make([]int, len(plain)+1)
	for i := 1; i < len(minPieces); i++ {
		minPieces[i] = len(minPieces) // more than any possible result
	}

	for i := range plain {
		// cover records that the next n bytes can be covered by adding the given number of pieces.
		cover := func(n, pieces int) { minPieces[i+n] = min(minPieces[i+n], minPieces[i]+pieces) }
		remaining := len(plain) - i
		_, size := utf8.DecodeRuneInString(plain[i:])
		if isSeparator(plain[i]) {
			cover(size, 0)
		} else {
			cover(size, 1)
		}

		for n := 1; n <= min(remaining, longestCommonWord); n++ {
			if commonWords[words[i:i+n]] {
				cover(n, 1)
			}
		}

		for n := 1; n <= min(remaining, maxNumber) && isDigit(plain[i+n-1]); n++ {
			isAtStartOrEnd := i == 0 || n == remaining
			if n <= maxYear && isAtStartOrEnd {
				cover(n, 0)
			} else {
				cover(n, 1)
			}
		}

		for n := minRun; n <= remaining && isRun(plain[i:i+n]); n++ {
			cover(n, 1)
		}

		for n := 1; n <= min(remaining, i, maxRepeat); n++ {
			repeatsPrevious := words[i-n:i] == words[i:i+n]
			if repeatsPrevious {
				cover(n, 0)
			}
		}
	}

	return min(minPieces[len(plain)], limit)
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// isSeparator reports whether c is a sign that people put between or after words.
func isSeparator(c byte) bool { return strings.IndexByte(" -_.,;:+*#/?!&%=~^'\"", c) >= 0 }

// isRun reports whether s is a part of one of the runs.
func isRun(s string) bool {
	return slices.ContainsFunc(runs, func(row string) bool { return strings.Contains(row, s) })
}
