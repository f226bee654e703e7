package githook

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// The clone has a reftable if git can create one, which it can from version 2.45.
func TestReftableShowsPushes(t *testing.T) {
	c := newClone(t)
	c.shell(t, `export GIT_DEFAULT_REF_FORMAT=reftable && git clone -q -b main git.example.com:remote.git copy && cd copy
		git remote set-url origin git.example.com:../remote.git && sleep 0.05`)
	since, dir := time.Now(), filepath.Join(c.dir, "copy", ".git")
	commit := c.shell(t, "cd copy && git commit -q --allow-empty --amend -m Other && git push -qf origin main main:team/new && git rev-parse HEAD")
	want := []string{"origin/main " + c.old + " " + commit, "origin/team/new " + strings.Repeat("0", len(commit)) + " " + commit}
	for _, pushes := range [][]loggedPush{loggedPushes(t.Context(), dir, since), askReflogs(t.Context(), dir, since, time.Now())} {
		var got []string
		for _, p := range pushes {
			got = append(got, p.name+" "+p.old+" "+p.new)
			if p.email != "<test@example.com>" {
				t.Errorf("got the address %q, want the pusher's", p.email)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if later := askReflogs(t.Context(), dir, time.Now().Add(time.Second), time.Now()); len(later) > 0 {
		t.Errorf("got %v, want no later push", later)
	}
}
