package backups

import "testing"

func TestOmittedSettingKeepsTheLastOne(t *testing.T) {
	dir := t.TempDir()
	for i, step := range []struct {
		setting *bool
		want    bool
	}{{nil, false}, {new(false), false}, {new(true), true}, {nil, true}, {new(true), true}, {new(false), false}, {nil, false}} {
		if got, err := KeepContinuous(dir, step.setting); got != step.want || err != nil {
			t.Errorf("start %d: got %t, %v, want %t", i+1, got, err, step.want)
		}
	}
}
