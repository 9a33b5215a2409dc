package table

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"github.com/cqrsflow/cqrsflow/event"
)

// open requires the column id, unless the options name columns.
func open(t testing.TB, text string, opts Options) *File {
	t.Helper()
	if opts.Columns == nil {
		opts.Columns = []string{"id"}
	}

	f, err := Open(strings.NewReader(text), opts)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, f.Close()) })
	return f
}

func rowsOf(t testing.TB, f *File) (rows []*Row) {
	t.Helper()
	for row, err := range f.Rows() {
		require.NoError(t, err)
		rows = append(rows, row)
	}

	return rows
}

// outline returns the line and the id of each row, or its error.
func outline(f *File) (lines []string) {
	for row, err := range f.Rows() {
		if err != nil {
			lines = append(lines, err.Error())
		} else {
			lines = append(lines, fmt.Sprintf("%d %s", row.Place().Line, row.Text("id")))
		}
	}

	return lines
}

func gzipped(t *testing.T, text string) string {
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err := io.WriteString(w, text)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return compressed.String()
}

func TestEachWayToSaveATableGivesTheSameRows(t *testing.T) {
	const header, rows = "id,StockCode,price\n", "1,é,2.55\n2,b,3.00\n"
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(header + rows)
	require.NoError(t, err)

	for name, text := range map[string]string{
		"clean":               header + rows,
		"gzip":                gzipped(t, header+rows),
		"UTF-16":              utf16,
		"German Excel":        "\ufeffUmsatz;;\r\n;;\r\nID;Stock Code;PRICE\r\n1;é;2,55\r\n;;\r\n2;b;3,00\r\n;;\r\n",
		"CR":                  strings.ReplaceAll(header+rows, "\n", "\r"),
		"no last line end":    header + strings.TrimSpace(rows),
		"tabs":                "id\tnote\tstock_code\tprice\n1\t\té\t2.55\n2\t\tb\t3.00\n",
		"bars":                "id|stock-code|price\n1|é|2.55\n2|b|3.00\n",
		"sep line":            "sep=;\nid;StockCode;price\n1;é;2.55\n2;b;3.00\n",
		"whitespace":          " id  StockCode price\r\n 1 é   2.55\r\n\r\n 2\tb 3.00\r\n",
		"spaces and quotes":   "id , \"StockCode\", price\n1, \"é\", 2.55 \n   \n\"2\",\" b \",\"3.00\"\n",
		"wrapped header":      "id,\"Stock\nCode\",price\n" + rows,
		"title with a quote":  "\"Sales\n# 5\" nails\n" + header + rows,
		"title like a column": "ID,,\n" + header + rows,
		"empty last columns":  "id,StockCode,price,,\n1,é,2.55,,\n2,b,3.00\n",
		"separator at ends":   header + "1,é,2.55,\n2,b,3.00,\n",
		"row numbers":         ",id,StockCode,price\n0,1,é,2.55\n1,2,b,3.00\n",
		"decomposed accent":   header + "1,e\u0301,2.55\n2,b,3.00\n",
		"blanks after quotes": header + "\"1\"\t,\"é\" ,\"2.55\"\t\n2,b,3.00\n",
		"tabs and quotes":     "id\tStockCode\tprice\n\"1\" \t\"é\"\t2.55\n2\tb\t3.00\n",
		"repeated name":       "id,unit,StockCode,Unit,price\n1,a,é,b,2.55\n2,a,b,b,3.00\n",
		"unnamed columns":     "id,,StockCode,price,\n1,x,é,2.55,y\n2,,b,3.00,\n",
		"JSON Lines": `{"id":1,"stock_code":"\u00e9","price":2.55}` + "\r\n \n" +
			`{"price":"3.00","ID":"2","stockCode":"b"}`,
	} {
		t.Run(name, func(t *testing.T) {
			f := open(t, text, Options{})
			var got []string
			for _, row := range rowsOf(t, f) {
				again, err := f.RowAt(row.Place())
				require.NoError(t, err)
				assert.Equal(t, row, again)

				got = append(got,
					fmt.Sprintln(row.Place().Number, row.Int("id"), row.ID("StockCode"), row.Decimal("price")))
				require.NoError(t, row.Err())
			}

			assert.Equal(t, []string{"1 1 é 2.55\n", "2 2 b 3.00\n"}, got)
		})
	}
}

func TestTheEncodingCanBeNamed(t *testing.T) {
	f := open(t, "id\nM\xfcller\n", Options{Encoding: charmap.Windows1252})
	assert.Equal(t, []string{"2 Müller"}, outline(f))
}

func TestOpenSaysWhyItRefusesAFile(t *testing.T) {
	for text, want := range map[string]string{
		"":                                 "the file is empty",
		"\ufeff\r\n":                       "the file is empty",
		"PK\x03\x04\xff":                   "save the sheet as CSV",
		"\xd0\xcf\x11\xe0":                 "save the sheet as CSV",
		"id,n\r\n1,2\r\nM\xfcller,3":       "line 3: the text is not valid UTF-8",
		"i\x00d\x00,\x00x\x00":             "--encoding=utf-16le",
		"Sales\nid;count\n1;2\n":           `lacks "n": line 2 has "id", "count"`,
		"id,n,N\n":                         "line 1, column n: several columns have this name",
		"No,n\na,1\nid,n\nb,2\n":           "line 1: it looks like a row of a table",
		"id\tn x\n1\t2 3\n":                `lacks "n": line 1 has "id", "n x"`,
		"[\n {\"id\":1}\n]":                "JSON array",
		`{"id":1,"count":2}`:               `no row has the members "n"; line 1 has "id", "count"`,
		strings.Repeat("x\n", 50) + "id,n": "none of the first 50 lines",
	} {
		_, err := Open(strings.NewReader(text), Options{Columns: []string{"id", "n"}})
		assert.ErrorIs(t, err, event.ErrMalformed, text)
		assert.ErrorContains(t, err, want, text)
	}
}

func TestATruncatedArchiveIsRefused(t *testing.T) {
	compressed := gzipped(t, "id\n1\n2\n")
	_, err := Open(strings.NewReader(compressed[:len(compressed)-4]), Options{Columns: []string{"id"}})
	assert.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

func TestAMalformedRowIsReportedWithItsLineAndReadingContinues(t *testing.T) {
	for row, want := range map[string]string{
		"x,2,55,a":        "the row has 4 cells, but the header has 3",
		"x,2,55,":         "the row has 4 cells, but the header has 3",
		"x,2":             "the row has only 2 of the header's 3 cells",
		"ID,N,Note":       "repeats the header",
		"\ufeffn,id,note": "repeats the header",
		"Subtotal,12,":    "totals",
		`x,"2"5,a`:        "a quoted cell is not closed",
		`5" x,2,"a"b`:     "a quoted cell is not closed",
		`x,"2" 5,a`:       "a quoted cell is not closed",
	} {
		got := outline(open(t, "id,n,note\n\na,1,\"two\r\nlines\"\n"+row+"\nz,3,5\" nails\n", Options{}))
		require.Len(t, got, 3, row)
		assert.Equal(t, "3 a", got[0])
		assert.Regexp(t, "^line 5: .*"+want, got[1])
		assert.Equal(t, "6 z", got[2])
	}
}

func TestTheRestOfASplitCellDoesNotPassForAnUnnamedColumn(t *testing.T) {
	for _, text := range []string{"id,price,\na,2,55\n", "id,name,\na,Lee,Ann\nb,Kim\n"} {
		assert.Contains(t, outline(open(t, text, Options{}))[0], "line 2: cell 3 has a value, but its column")
	}
}

func TestARepeatedColumnCannotBeRead(t *testing.T) {
	f := open(t, "id,Stock Code,stock_code\na,,2\n", Options{})
	for _, read := range []func(*Row){
		func(r *Row) { r.Has("StockCode") },
		func(r *Row) { r.Text("stock_code") },
		func(r *Row) { r.Int("stock code") },
	} {
		row := rowsOf(t, f)[0]
		read(row)
		assert.ErrorContains(t, row.Err(), "several columns have this name")
	}
}

func TestAnUnclosedQuoteDoesNotSwallowRowsSilently(t *testing.T) {
	got := outline(open(t, "id,note\na,\"open\nb,x\nc,\"y\"\nd,z\n", Options{}))
	require.Len(t, got, 2)
	assert.Contains(t, got[0], "line 2: a quoted cell is not closed")
	assert.Equal(t, "5 d", got[1])

	got = outline(open(t, "id,note\n5\" x,\"open\nb,x\n", Options{}))
	assert.Equal(t, []string{"line 2: " + errQuote.Error()}, got)
}

func TestTotalsAreToldFromData(t *testing.T) {
	for text, line := range map[string]int{
		"id;n\na;1,5\nSumme:;1,5\n;\n":                   3,
		"id,name,n\na,lamp,6\nSumme,1 Artikel,6\n":       3,
		"id,n\na,5\nb,6\nTotal EUR,12\n":                 4,
		"id,n\na,5\nNorth Total,5\nb,6\nc,7\n":           3,
		"id;n;m\na;0,1;2\nb;0,2;\nc;1;3\nYhteensä;1,3;5": 5,
		"id,name,n\nTotal,,11\na,x,5\nb,y,6\n":           2,
		"id,n\na,5\nSubtotals,5\nb,7\n":                  3,
		"id,n\na,5\nGrand-Totale,6\n":                    3,
		"id,n\na1,5\nb1,-6\n合計,-1\n":                     4,
	} {
		want := fmt.Sprintf("line %d: the row looks like a row of totals; delete it, or use --as-is if it is data",
			line)
		assert.Contains(t, outline(open(t, text, Options{})), want, text)
		rowsOf(t, open(t, text, Options{AsIs: true}))
	}

	for _, text := range []string{
		"id,n\nTotal,1\na,2\n", "id,n\na,x\nTotal,y\n", "id,n\ntotal,1\ntotal,2\n",
		"id,city,n\na,Rome,1\nTotal Care,Oslo,2\nc,Bern,9\n",
		"id,n\na,10\nb,20\nc,30\n", "id,n\na,5\nb,6\na,11\n", "id,n\na-1,5\na-2,6\na-3,11\n",
		"id,n,m\na,5,1\nb,6,1\nc,11,1\n", "id,n,day\na,5,\nb,6,\nc,11,2024-01-31\n", "id,n\na,0\nb,0\nc,0\n",
	} {
		rowsOf(t, open(t, text, Options{}))
	}
}

func TestTheReadingShowsWhatWasSkippedAndDecided(t *testing.T) {
	text := "sep=;\nExport;;;\n;;;\nAccount:;12;;\nid;;n;day;note\na;x;1.234;02.01.2024;Zoë Lee\nb;;2,5;;\n"
	f := open(t, text, Options{Zone: zone(t, "Europe/Berlin")})
	row := rowsOf(t, f)[0]
	row.Decimal("n")
	row.Time("day")
	assert.Equal(t, Reading{
		Format: "CSV with semicolons", HeaderLine: 5, Accented: "Zoë Lee",
		Skipped: []SkippedLine{{2, "Export"}, {4, "Account:;12"}},
		Remarks: []string{
			"Column 2 has no name, and was not read", "Dates and times without an offset are in Europe/Berlin",
			`The column "day" was read as: day first`, `The column "n" was read as: decimal comma`,
		},
	}, f.Reading())
}

func TestOptionsDescribeTheTable(t *testing.T) {
	names := []string{"id", "n"}
	for text, opts := range map[string]Options{
		"No,n\nx,1\nid,n\na,2.5\n":    {Skip: 2},
		"\n\n\na;2.5;\n":              {Header: names},
		"Title\n\nA1,A2\na,2.5\n":     {Header: names, Skip: 3},
		"\n\n\n a  2.5\n":             {Header: names},
		"sep=;\n\n\na;2,5\n":          {Header: names},
		"Title\n\n\n{\"id\":\"a\"}\n": {Skip: 1},
	} {
		f := open(t, text, opts)
		require.Equal(t, []string{"4 a"}, outline(f), text)

		again := open(t, refused(t, f, "no", rowsOf(t, f)...), opts)
		assert.Equal(t, "a", rowsOf(t, again)[0].Text("id"), "the refused rows are read with the same options")
	}

	for want, opts := range map[string]Options{
		"--skip leaves no rows":    {Skip: 2},
		"--skip is negative":       {Skip: -1},
		"both ',' and ';'":         {Header: names, Skip: 1},
		"--header names 4 columns": {Header: []string{"id", "b", "c", "d"}},
		`--header lacks "id"`:      {Header: []string{"a", "b"}},
		`--set names "N"`:          {Fixed: map[string]string{"N": "1"}},
		"to find the header":       {Fixed: map[string]string{"ID": "1"}},
		"must have one of YYYY":    {DateLayout: "YYMM"},
	} {
		opts.Columns = []string{"id"}
		_, err := Open(strings.NewReader("id;n\na;2,5\n"), opts)
		assert.ErrorContains(t, err, want)
	}
}

func TestAFixedColumnHasItsValueInEveryRow(t *testing.T) {
	opts := Options{Columns: []string{"id", "Account"}, Fixed: map[string]string{"account": "a-1"}}
	for _, text := range []string{"id,n\nx,1\n", `{"id":"x","n":1}`} {
		f := open(t, text, opts)
		again := open(t, refused(t, f, "no", rowsOf(t, f)...), opts)
		for _, row := range append(rowsOf(t, f), rowsOf(t, again)...) {
			assert.Equal(t, []string{"id", "n", "account"}, row.Columns())
			assert.Equal(t, "a-1", row.Text("ACCOUNT"))
		}
	}

	assert.Contains(t, outline(open(t, `{"id":"x","account":"b"}`, opts))[0], `--set names "account"`)
}

func TestAMalformedLineOfJSONIsReportedAndReadingContinues(t *testing.T) {
	for _, line := range []string{
		`{"id":`, `{"id"`, `{"id":1,}`, `[1]`, `{"id":1}{"id":2}`,
		`{"id":1,"id":2}`, `{"id":1,"ID":2}`, `{"id":"\ud800"}`,
	} {
		got := outline(open(t, "{\"id\":\"a\"}\n"+line+"\n{\"id\":\"z\"}", Options{}))
		require.Len(t, got, 3, line)
		assert.Regexp(t, "^line 2: ", got[1], line)
		assert.Equal(t, "3 z", got[2])
	}
}

func TestARowHasAtMost4MiB(t *testing.T) {
	for name, format := range map[string][2]string{
		"CSV":        {"id,n\na,1\n", "b,%s"},
		"whitespace": {"id n\na 1\n", "b %s"},
		"JSON":       {"\n{\"id\":1}\n", `{"id":"%s"}`},
	} {
		t.Run(name, func(t *testing.T) {
			text := func(size int) string {
				return format[0] + fmt.Sprintf(format[1], strings.Repeat("x", size-len(format[1])+len("%s"))) + "\n"
			}

			assert.Len(t, rowsOf(t, open(t, text(maxRowBytes), Options{})), 2)
			assert.Equal(t, []string{"line 3: " + errTooLong.Error()},
				outline(open(t, text(maxRowBytes+1), Options{}))[1:])
		})
	}
}

func TestAnUnclosedQuoteTakesBoundedMemory(t *testing.T) {
	f := open(t, "id,n\na,\"open\n"+strings.Repeat("b,"+strings.Repeat("x", 1021)+"\n", 40<<10), Options{})

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got := outline(f)
	runtime.ReadMemStats(&after)

	assert.Equal(t, []string{"line 2: " + errTooLong.Error()}, got)
	assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(36<<20))
}

func TestPlacesStayCorrectAcrossBuffers(t *testing.T) {
	text := "id,note\r\n"
	for i := range 500 {
		text += fmt.Sprintf("%d,\"%s\r\n\"\r\n\r\n", i, strings.Repeat("x", i*3))
	}

	f := open(t, text, Options{})
	rows := rowsOf(t, f)
	require.Len(t, rows, 500)
	for i, row := range rows {
		again, err := f.RowAt(row.Place())
		require.NoError(t, err)
		assert.EqualValues(t, i, again.Int("id"))
		assert.EqualValues(t, 2+3*i, again.Place().Line)
	}
}

func TestALineEndCanSpanTwoReads(t *testing.T) {
	var out strings.Builder
	_, err := copyText(&out, iotest.OneByteReader(strings.NewReader("abcd\r\ne\r\r\n\nf")), nil)
	require.NoError(t, err)
	assert.Equal(t, "abcd\ne\n\n\nf\n", out.String())
}

func TestTheCopyHasNoName(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	open(t, "id\n1\n", Options{})

	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Empty(t, entries)
}

func FuzzRowsSurviveTheWriter(f *testing.F) {
	for _, seed := range []string{"id;n\n'=1;1.234\nb;2,5\n", "id n\n1 01/02/03\n", "id,n\n\"-1;'=2\",-1;\n", `{"id":"a","n":{"m":[1]}}`} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		original, err := Open(strings.NewReader(text), Options{Columns: []string{"id"}})
		if err != nil {
			return
		}
		defer original.text.Discard()

		for row, err := range original.Rows() {
			if err != nil || !row.Has("id") {
				continue
			}

			again := rowsOf(t, open(t, refused(t, original, "no", row), Options{}))
			require.Len(t, again, 1)
			require.Equal(t, row.Columns(), again[0].Columns())
			for _, column := range row.Columns() {
				assert.Equal(t, row.Text(column), again[0].Text(column))
				assert.Equal(t, row.Time(column), again[0].Time(column))
				if n := row.Decimal(column); n != "" {
					assert.Equal(t, n, again[0].Decimal(column))
				}
			}
		}
	})
}

func BenchmarkAMillionRows(b *testing.B) {
	const rows = 1_000_000
	for name, format := range map[string][2]string{
		"CSV": {
			"id,StockCode,Description,Quantity,InvoiceDate,UnitPrice,CustomerID,Country\n",
			"%d,85123A,WHITE HANGING HEART,6,2010-12-01 08:26:00,2.55,17850,United Kingdom\n",
		},
		"JSON": {"", `{"id":%d,"StockCode":"85123A","Description":"WHITE HANGING HEART","Quantity":6,` +
			`"InvoiceDate":"2010-12-01T08:26:00Z","UnitPrice":2.55,"CustomerID":17850,` +
			`"Country":"United Kingdom"}` + "\n"},
	} {
		b.Run(name, func(b *testing.B) {
			text := []byte(format[0])
			for i := range rows {
				text = fmt.Appendf(text, format[1], i)
			}

			b.ReportAllocs()
			for b.Loop() {
				f, err := Open(bytes.NewReader(text), Options{Columns: []string{"id"}})
				require.NoError(b, err)
				for row, err := range f.Rows() {
					if err == nil {
						row.Text("id")
						row.Text("StockCode")
						row.Int("Quantity")
						row.Time("InvoiceDate")
						row.Fixed("UnitPrice", 2)
						err = row.Err()
					}
					if err != nil {
						b.Fatal(err)
					}
				}

				require.NoError(b, f.Close())
			}
		})
	}
}
