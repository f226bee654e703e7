package evidence

import (
	"errors"
	"fmt"
	"io"

	"github.com/creto-systems/creto/ledger/verify"
)

const backupMagic = "creto-backup/v1\n"

// verifyBackup gives no verdict, because reading a backup needs the storage engine, which does not
// build for a browser.
func verifyBackup(io.Reader, *verify.Trust, verify.Options) (*verify.Report, error) {
	return &verify.Report{}, fmt.Errorf("verify a backup in a browser: %w", errors.ErrUnsupported)
}
