package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/control"
)

// testCheckpoint compares the records of TestMailedCheckpoint with its mail.
func testCheckpoint(t *testing.T, c *chromium) {
	const dir = "../../evidence/testdata/continuity/"
	shown := func() string { return c.eval("document.querySelector('main').innerText").(string) }
	verify := func(name, trust string) string {
		return c.verify(dir+trust, dir+name+"/record.creto-control", dir+name+"/proof.creto-continuity")
	}
	if verdict := verify("honest", "trust.txt"); !strings.HasPrefix(verdict, "NOT CHECKED") || !strings.Contains(shown(), "no checkpoint of yours was compared") {
		t.Errorf("without a checkpoint, got:\n%s", shown())
	}
	c.give(func() { c.choose("checkpoint", must(filepath.Abs(dir+"second.eml"))) })
	for _, want := range []struct{ name, trust, verdict, text string }{
		{"forked", "trust.txt", "FAILED", "the log does not continue your checkpoint"},
		{"dropped", "new-trust.txt", "FAILED", "a restore that the admins signed has dropped your checkpoint"},
		{"honest", "trust.txt", "PASS, the file is valid", "vouches for the log's first"},
	} {
		if verdict := verify(want.name, want.trust); !strings.HasPrefix(verdict, want.verdict) || !strings.Contains(shown(), want.text) {
			t.Errorf("%s: want %s and %q in:\n%s", want.name, want.verdict, want.text, shown())
		}
	}
	c.checkLayout("page-checkpoint")
	c.give(func() {
		c.eval("{ const i = document.getElementById('checkpoint'); i.value = ''; i.dispatchEvent(new Event('change')); }")
	})
}

// testControlRecord checks that the page lists a record's escapes, and fails a changed record.
func testControlRecord(t *testing.T, c *chromium, write func(string, []byte) string) {
	const dir = "../../evidence/testdata/controls-v2"
	const file, trust = dir + "/record.creto-control", dir + "-trust.txt"
	if verdict := c.verify(trust, file); !strings.HasPrefix(verdict, "PASS") {
		t.Errorf("got %q, want PASS", verdict)
	}
	shown := c.eval("document.querySelector('article').textContent").(string)
	for _, want := range []string{"terraform destroy -auto-approve", "dee-coder", "escapes.csv"} {
		if !strings.Contains(shown, want) {
			t.Errorf("the page lacks %q:\n%s", want, shown)
		}
	}
	c.checkLayout("page-controls")

	var frames []control.Frame
	var name *control.Name
	var chains [][]int // where the entries with facts are
	for r := bytes.NewReader(must(os.ReadFile(file))[len(control.MagicV2):]); r.Len() > 0; {
		frame := must(control.ReadFrame(r))
		switch f := frame.(type) {
		case *control.Name:
			name = f
		case *control.Start:
			chains = append(chains, nil)
		case *control.Entry:
			if f.Facts != nil {
				chains[len(chains)-1] = append(chains[len(chains)-1], len(frames))
			}
		}
		frames = append(frames, frame)
	}
	wantFailure := func(what string, changed []control.Frame, failure string) {
		t.Helper()
		data := []byte(control.MagicV2)
		for _, frame := range changed {
			data = control.AppendFrame(data, frame)
		}
		verdict := c.verify(trust, write(what+".creto-control", data))
		got := c.eval("document.querySelector('article').dataset.failure")
		if !strings.HasPrefix(verdict, "FAILED") || got != failure {
			t.Errorf("%s: got %q and %q, want FAILED and %q", what, verdict, got, failure)
		}
	}
	for _, tt := range []struct {
		chain          control.Chain
		step, ifAbsent string
	}{{control.States, "states", "tampering"}, {control.Escapes, "escapes", "damaged"}} {
		i, j := chains[tt.chain][0], chains[tt.chain][1]
		wantFailure(tt.step+"-removed", slices.Delete(slices.Clone(frames), i, i+1), "14 "+tt.step+" "+tt.ifAbsent)

		swapped := slices.Clone(frames)
		swapped[i] = frames[j]
		swapped[j] = frames[i]
		wantFailure(tt.step+"-swapped", swapped, "14 "+tt.step+" tampering")

		entry := *frames[i].(*control.Entry)
		entry.Facts = slices.Clone(entry.Facts)
		entry.Facts[len(entry.Facts)-1] ^= 1
		edited := slices.Clone(frames)
		edited[i] = &entry
		wantFailure(tt.step+"-edited", edited, "14 "+tt.step+" tampering")
	}
	second := control.Frame(&control.Name{ID: name.ID, Name: name.Name + "-demo"})
	wantFailure("second-name", slices.Insert(frames, len(frames)-1, second), "14 escapes damaged")
}
