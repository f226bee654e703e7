package update

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/update"
	bundle "github.com/creto-systems/creto/ops/update"
)

const maxPublicKeyFile = 16 << 10

type releaseView struct {
	Version    string         `json:"version"`
	Created    cmdenv.Instant `json:"created"`
	Level      uint32         `json:"feature_level"`
	Manifest   string         `json:"manifest_sha256"`
	ReleaseKey string         `json:"release_key_id"`
	Suite      string         `json:"suite"`
	Files      []fileView     `json:"files"`
}

func (v releaseView) QuietID() string { return v.Version }

type fileView struct {
	Name       string       `json:"name"`
	Size       cmdenv.Count `json:"size"`
	SHA256     string       `json:"sha256"`
	Executable bool         `json:"executable"`
}

func (v fileView) String() string { return fmt.Sprintf("%s  %s", v.SHA256, v.Name) }

func viewRelease(r *bundle.Release) releaseView {
	return releaseView{
		Version: r.Version, Created: cmdenv.InstantNs(r.Created), Level: r.Level,
		Manifest: cmdenv.HexHash(r.Signed.Digest()), ReleaseKey: r.ReleaseKey.String(), Suite: r.Signed.Suite.String(),
		Files: cmdenv.Map(r.Files, func(f update.File) fileView {
			return fileView{f.Name, cmdenv.Count(f.Size), cmdenv.HexHash(f.SHA256), f.Executable}
		}),
	}
}

func releaseKeyFlag(c *cobra.Command, path *string) {
	c.Flags().StringVar(path, "release-key", "", "file with the publisher's public release key")
}

func verifyBundle(env *cmdenv.Env, path, keyPath string) (*bundle.Release, error) {
	if keyPath == "" {
		return nil, exit.UsageError(errors.New("no release key"), "pass the publisher's public key with --release-key FILE")
	}
	text, err := env.ReadText(keyPath, maxPublicKeyFile)
	if err != nil {
		return nil, err
	}
	key, err := bundle.ParsePublicKey(text)
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("%s: %w", keyPath, err), "--release-key takes the .pub file that `creto update keygen` writes")
	}
	in, err := env.Open(path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	release, err := bundle.Verify(in, key)
	return release, bundleError(path, err)
}

func newVerifyCmd(env *cmdenv.Env) *cobra.Command {
	var keyPath string
	c := &cobra.Command{
		Use: "verify BUNDLE", Short: "Verify an update bundle offline",
		Long: `Check a bundle's signature and every byte of its files, and print its manifest. This command does
not contact a cluster, so it does not check whether the version is newer than the accepted one.`,
		Example:     "  creto update verify 1.4.0.creto-update --release-key release.key.pub",
		Args:        cmdenv.ExactArgs("BUNDLE"),
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(_ *cobra.Command, args []string) error {
			release, err := verifyBundle(env, args[0], keyPath)
			if err != nil {
				return err
			}
			return env.PrintObject(viewRelease(release))
		},
	}
	releaseKeyFlag(c, &keyPath)
	return c
}
