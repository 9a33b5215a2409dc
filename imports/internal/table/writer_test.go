package table

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/charmap"
)

func refused(t *testing.T, f *File, reason string, rows ...*Row) string {
	t.Helper()
	var out strings.Builder
	w := f.NewWriter(&out)
	for _, row := range rows {
		require.NoError(t, w.Write(row, reason))
	}

	require.NoError(t, w.Flush())
	return out.String()
}

func TestRefusedRowsKeepTheirFormat(t *testing.T) {
	for original, want := range map[string]string{
		"Title\nID;n;\na;2,55;\n":        "\ufeffID;n;import_error\r\na;2,55;sold out\r\n",
		"id  n\na 1\n":                   "\ufeffid\tn\timport_error\r\na\t1\tsold out\r\n",
		"id,import_error,n\na,old,1\n":   "\ufeffid,n,import_error\r\na,1,sold out\r\n",
		`{"id":"=a","n":1.50,"x":null}`:  `{"id":"=a","n":1.50,"x":null,"import_error":"sold out"}` + "\n",
		`{"import_error":"old","id":[]}`: `{"id":[],"import_error":"sold out"}` + "\n",
	} {
		f := open(t, original, Options{})
		got := refused(t, f, "sold out", rowsOf(t, f)...)
		assert.Equal(t, want, got)
		assert.Equal(t, f.Columns(), open(t, got, Options{}).Columns())
	}
}

func TestFormulasAreEscapedReversibly(t *testing.T) {
	f := open(t, "id,=b,c,d,e,f,g\n=1+1,+49 30,-2.5,'=x,'t,@a,-a\n", Options{})
	row := rowsOf(t, f)[0]
	assert.Equal(t, "'=x", row.Text("d"), "only files of refused rows are unescaped")

	text := refused(t, f, "=bad", row)
	assert.Equal(t, "\ufeffid,'=b,c,d,e,f,g,import_error\r\n'=1+1,'+49 30,-2.5,''=x,'t,'@a,'-a,'=bad\r\n", text)

	again := rowsOf(t, open(t, text, Options{}))[0]
	for _, column := range f.Columns() {
		assert.Equal(t, row.Text(column), again.Text(column))
	}
}

func TestNoSeparatorTurnsARefusedRowIntoAFormula(t *testing.T) {
	f := open(t, "n,id,note\n-5,ok;=1+1;,\"a,@b\n+c\t\"\"=d; -e|'=f\"\n", Options{})
	row := rowsOf(t, f)[0]
	text := refused(t, f, "no;=2", row)
	for _, separator := range csvSeparators {
		for piece := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == separator || r == '\n' }) {
			assert.NotRegexp(t, `^[ "]*[-=+@]`, piece, "split at %q", separator)
		}
	}

	assert.Equal(t, row.cells, rowsOf(t, open(t, text, Options{}))[0].cells[:3])
}

func TestRefusedRowsAreReadAsInTheOriginalWithoutItsOtherRowsAndOptions(t *testing.T) {
	berlin := zone(t, "Europe/Berlin")
	for name, test := range map[string]struct {
		text string
		opts Options
	}{
		"evidence": {"id;total.n;at\nx;1.234;01.02.2024\ny;2,5;01.13.2024\n", Options{Zone: berlin}},
		"options":  {"id;total.n;at\nx;1.234;01/02/2024\n", Options{Zone: berlin, Decimal: ',', DateOrder: MonthFirst}},
		"JSON": {
			`{"id":"x","total":{"n":"1.234"},"at":"01/02/2024"}` + "\n" + `{"total":{"n":"2,5"},"at":"01/13/2024"}`,
			Options{Zone: berlin},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := open(t, test.text, test.opts)
			for range 2 { // A row can be refused again.
				f = open(t, refused(t, f, "no | read with [at: day first]", rowsOf(t, f)[0]), Options{})
				row := rowsOf(t, f)[0]
				assert.Equal(t, "1234", row.Decimal("total.n"))
				assert.Equal(t, "1.234", row.Text("total.n"))
				assert.Equal(t, "2024-01-02T00:00:00+01:00", timeText(row, "at"))
				require.NoError(t, row.Err())
			}
		})
	}
}

func TestAContradictionSurvivesInTheRefusedRows(t *testing.T) {
	f := open(t, "id,at\na,01/02/2024\nb,13/02/2024\nc,02/13/2024\n", Options{})
	row := rowsOf(t, open(t, refused(t, f, "no", rowsOf(t, f)[:2]...), Options{}))[0]
	row.Time("at")
	assert.ErrorContains(t, row.Err(), "contradict")
}

func TestRefusedRowsCanBeImportedWithTheSameEncodingOption(t *testing.T) {
	opts := Options{Encoding: charmap.Windows1252}
	for _, text := range []string{"id\n\xfc\n", "{\"id\":\"\xfc\"}"} {
		f := open(t, text, opts)
		assert.Equal(t, "ü", rowsOf(t, open(t, refused(t, f, "no", rowsOf(t, f)...), opts))[0].Text("id"))
	}
}
