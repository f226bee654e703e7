package agents

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
)

func TestMailboxKeyIsCreatedOnce(t *testing.T) {
	dir := t.TempDir()
	files := MailboxFiles{Dir: filepath.Join(t.TempDir(), "store"), KeyFile: filepath.Join(dir, "bot.mailbox-key")}
	keys := make([][]byte, 8)
	var group sync.WaitGroup
	for i := range keys {
		group.Go(func() {
			var err error
			if keys[i], err = files.Key(); err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()
	for _, key := range keys {
		if len(key) != mailboxKeySize || !bytes.Equal(key, keys[0]) {
			t.Fatalf("concurrent callers got the keys %x", keys)
		}
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 1 {
		t.Errorf("the key directory has %v, want only the key", entries)
	}
	if info, err := os.Stat(files.KeyFile); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("key file: got %v, %v, want mode 0600", info, err)
	}
}
