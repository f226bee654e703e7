package guest

import (
	"net/netip"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

func FuzzDNS(f *testing.F) {
	for _, name := range []string{"localhost.", "Example.test.", "."} {
		query, _ := (&dnsmessage.Message{Questions: []dnsmessage.Question{
			{Name: dnsmessage.MustNewName(name), Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET},
		}}).Pack()
		f.Add(query)
	}
	server := &dnsServer{lookup: func(string) (netip.Addr, error) { return netip.Addr{}, errRefused }}
	f.Fuzz(func(t *testing.T, query []byte) {
		answer := server.answer(query)
		if answer == nil {
			return
		}
		var m dnsmessage.Message
		if err := m.Unpack(answer); err != nil || !m.Response || len(answer) > 512 {
			t.Fatalf("got %x, %v, want a response that fits a datagram", answer, err)
		}
		for _, record := range m.Answers {
			if record.Body.(*dnsmessage.AResource).A != [4]byte{127, 0, 0, 1} {
				t.Errorf("got %v, but only localhost has an address", record)
			}
		}
	})
}
