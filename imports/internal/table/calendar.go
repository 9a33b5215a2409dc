package table

import "strings"

// months has the numbers of the months by their names in English, German, French and Spanish, and by each beginning of
// three or more letters that belongs to only one month.
var months = func() map[string]int {
	numbers := map[string]int{}
	for i, names := range []string{
		"january januar jänner janvier enero",
		"february februar février febrero",
		"march märz mrz mars marzo",
		"april avril abril",
		"may mai mayo",
		"june juni juin junio",
		"july juli juillet julio",
		"august août agosto",
		"september septembre septiembre",
		"october oktober octobre octubre",
		"november novembre noviembre",
		"december dezember décembre diciembre",
	} {
		for name := range strings.FieldsSeq(names) {
			for letters := []rune(name); len(letters) >= 3; letters = letters[:len(letters)-1] {
				numbers[string(letters)] = i + 1
			}
		}
	}

	delete(numbers, "jui") // juin or juillet
	return numbers
}()

// weekdays has the English and German words that can precede a date.
var weekdays = func() map[string]bool {
	words := map[string]bool{}
	for word := range strings.FieldsSeq("monday tuesday wednesday thursday friday saturday sunday " +
		"mon tue wed thu fri sat sun " +
		"montag dienstag mittwoch donnerstag freitag samstag sonntag mo di mi do fr sa so") {
		words[word] = true
	}

	return words
}()
