package yamlfile

import (
	"testing"
	"time"
)

func TestDurationsInDays(t *testing.T) {
	type config struct {
		Name string
		A, B time.Duration
	}
	want := config{"é30d", 30 * 24 * time.Hour, 48 * time.Hour}
	for _, text := range []string{
		"name: é30d\na: 30d # 30d\nb: 48h\n",
		"\ufeffa: '30d'\r\nb:\r\n  \"2d\"\r\nname: é30d\r\n",
		"{name: é30d, a: 30d, b: 2d}",
		"<<: {a: 30d, b: 1d}\nb: 2d\nname: é30d",
	} {
		var got config
		if err := DecodeConfig([]byte(text), &got); err != nil || got != want {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"a: 30", "a: 1.5d", "a: -2d", "a: 1d12h", "a: 999999d", "a: &x 30d\nname: *x"} {
		var got config
		if err := DecodeConfig([]byte(text), &got); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}
