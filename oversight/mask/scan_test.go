package mask

import (
	"strings"
	"testing"
)

func TestFindCredential(t *testing.T) {
	const token = "ghp_" + "x7Kq2mV9bT4nR8wL1cY6dF3hJ5sA0pZeUgNo"
	lockFile := strings.Repeat(`"integrity": "sha512-Qk8rT2xW9vLm4NpZ7cYb1HdF6sJ3gAeU5oKi0RtXwMn", "github": 1`+"\n", 5000)
	for text, want := range map[string]bool{
		`client := New("` + token + `")`:                    true,
		lockFile + token:                                    true,
		"DB_PASSWORD=Tr0ub4dor3x\n":                         true,
		"url: postgres://app:Tr0ub4dor3x@db.example.com/db": true,
		"-----BEGIN PRIVATE" + " KEY-----\nMIIEvQIBADANBgkqhkiG9w0BAQEFAASCBKcwggSjAgEAAoIBAQC7\n": true,
		lockFile:                      false,
		`password: "test"`:            false,
		"password = user.password":    false,
		"API_KEY=${API_KEY}":          false,
		`token := os.Getenv("TOKEN")`: false,
	} {
		if got := FindCredential(text) >= 0; got != want {
			t.Errorf("%.80q: got %t, want %t", text, got, want)
		}
	}
}
