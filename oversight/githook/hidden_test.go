package githook

import (
	"os"
	"path/filepath"
	"testing"
)

func TestHidesPush(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"push.sh":  "#!/bin/sh\nsudo make install\ngit push --no-verify \"$URL\" :old\n",
		"clean.sh": "#!/usr/bin/env bash\nexec env -i HOME=\"$HOME\" ./push.sh\n",
		"loop.sh":  "sh loop.sh; sh loop.sh\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for command, want := range map[string]bool{
		"env -i git push": true, "sudo -u deploy /usr/bin/git -C app push": true, "env -i sh push.sh": true, "sudo ./push.sh": true,
		"./clean.sh": true, "timeout 60 bash -e clean.sh": true, "env - sh -ec 'git push'": true, "su deploy -c 'git push'": true,
		"GIT_TRACE2_EVENT=0 git push": true, "unset GIT_CONFIG_PARAMETERS; sh push.sh": true, "export GIT_TRACE2_EVENT=; git push": true,
		"env -u GIT_TRACE2_EVENT git push": true,

		"git push": false, "./push.sh": false, "env A=1 git push": false, "env -i git status; git push": false, "cat ./clean.sh": false,
		"git commit -m 'sudo git push'": false, "sudo git stash push": false, "sh loop.sh": false, "sh missing.sh": false, "sh /dev/stdin": false,
	} {
		if got := HidesPush(command, dir); got != want {
			t.Errorf("%s: got %t, want %t", command, got, want)
		}
	}
}
