package cluster

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/bucket"
)

const maxBucketURL = 16 << 10

func newCheckBucketCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "check-bucket", Short: "Check that this host can write and read a bucket", Args: cmdenv.NoArgs,
		Long: `Write and read an empty object in the S3 bucket whose URL is on standard input, with the AWS credentials
of this environment. "creto setup --ssh" runs this command on new hosts before it installs anything.`,
		Example:     "  echo 's3://example-backups/creto?region=eu-west-1' | creto cluster check-bucket",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, _ []string) error {
			if cmdenv.IsTerminal(env.In) {
				return exit.UsageError(errors.New("the bucket's URL is required on standard input"))
			}
			url, err := io.ReadAll(io.LimitReader(env.In, maxBucketURL))
			if err == nil {
				err = bucket.Try(c.Context(), strings.TrimSpace(string(url)))
			}
			// Setup reads both messages.
			if err != nil {
				return exit.LocalError(fmt.Errorf("cannot use the bucket: %w", err), "pass its s3:// URL on standard input; docs/operations/buckets.md says where credentials go")
			}
			env.Infof("The bucket works.")
			return nil
		},
	}
}
