package upstream

import "testing"

func TestOnlyAnEqualEntryIsRenamed(t *testing.T) {
	server := func(name string, secondPerson bool) Entry {
		return Entry{Type: MCPServer, Name: name, Address: "https://pay.example/mcp", SecondPerson: secondPerson}
	}
	billing, pay2 := server("billing", true), server("pay2", false)
	list := List{Entries: []Entry{billing, pay2}}
	for _, secondPerson := range []bool{true, false} {
		file := []Entry{server("payments", secondPerson)}
		for _, old := range list.Entries {
			if got, want := list.Renames(old, file), old.SecondPerson == secondPerson; got != want {
				t.Errorf("%s to %+v: got %t, want %t", old.Name, file[0], got, want)
			}
		}
	}
}
