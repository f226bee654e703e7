package table

import (
	"strings"
	"testing"
)

func TestWriteCSVKeepsTextAndNumbers(t *testing.T) {
	var got strings.Builder
	err := WriteCSV(&got, []string{"=model", "cost"}, [][]string{{"@bot", "-1.25"}, {"a;=1+1", "-1+1"}, {"\t=1", "7"}})
	if want := "'=model,cost\n'@bot,-1.25\na;'=1+1,'-1+1\n'\t=1,7\n"; err != nil || got.String() != want {
		t.Errorf("got %q, %v; want %q", got.String(), err, want)
	}
}
