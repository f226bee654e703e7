package update

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/ledger/update"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	bundle "github.com/creto-systems/creto/ops/update"
)

// releaseRole marks a key file as a release key.
const releaseRole = "release"

type keyView struct {
	KeyID      string `json:"key_id"`
	Suite      string `json:"suite"`
	KeyFile    string `json:"key_file"`
	PublicFile string `json:"public_key_file"`
}

func (v keyView) QuietID() string { return v.KeyID }

func newKeygenCmd(env *cmdenv.Env) *cobra.Command {
	var out string
	var plain bool
	suite := nhi.SuiteMLDSA65Ed25519
	c := &cobra.Command{
		Use: "keygen", Short: "Create a release key",
		Long: `Write a new release key to --out, and its public key to the same path with ".pub" appended. Keep
the private key away from the cluster. Give the public key to the admins over a trusted channel.`,
		Example:     "  creto update keygen --out release.key",
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
	}
	c.Flags().StringVar(&out, "out", "", "file to write the private key to")
	c.Flags().BoolVar(&plain, "plain", false, "store the key without a passphrase")
	cmdenv.SuiteFlag(c, &suite)
	c.Flag("suite").Usage = fmt.Sprintf("signature `SUITE` of the key: %s (default: %s)", strings.Join(cmdenv.SuiteNames(), " or "), suite)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if out == "" {
			return exit.UsageError(errors.New("no file for the key"), "pass --out FILE")
		}
		key, err := suite.GenerateKey(rand.Reader)
		if err != nil {
			return err
		}
		public, id := key.Public(), key.Public().ID()
		file := keyfile.Key{Role: releaseRole, ID: nhi.ID(id[:16]), Suite: public.Suite(), Seed: key.Seed()}
		if err := env.WriteKey(c.Context(), out, file, plain); err != nil {
			return err
		}
		if err := durable.CreateFile(out+".pub", bundle.FormatPublicKey(public)); err != nil {
			return errors.Join(err, os.Remove(out))
		}
		if err := os.Chmod(out+".pub", 0o644); err != nil {
			return err
		}
		return env.PrintObject(keyView{id.String(), public.Suite().String(), out, out + ".pub"})
	}
	return c
}

func newCreateCmd(env *cmdenv.Env) *cobra.Command {
	var out, keyPath, created string
	var manifest update.Manifest
	c := &cobra.Command{
		Use: "create FILE...", Short: "Create a signed update bundle",
		Long: fmt.Sprintf(`Write a bundle with up to %d files of at most %d GiB each. Files are stored under their base
names. With --created, the same inputs produce the same bundle.`, update.MaxFiles, update.MaxFileSize>>30),
		Example:     "  creto update create creto creto_1.4.0_amd64.deb --version 1.4.0 --signing-key release.key --out 1.4.0.creto-update",
		Args:        cmdenv.MinOneArg("FILE"),
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
	}
	f := c.Flags()
	f.StringVar(&manifest.Version, "version", "", "semantic version of the release")
	f.Uint32Var(&manifest.Level, "feature-level", 0, "highest feature level that the release supports (default: that of this binary)")
	f.StringVar(&created, "created", "", "creation time, RFC 3339 (default: now)")
	f.StringVar(&keyPath, "signing-key", "", "file with the private release key")
	f.StringVar(&out, "out", "", "file to write the bundle to")
	c.RunE = func(c *cobra.Command, paths []string) error {
		if manifest.Version == "" || keyPath == "" || out == "" {
			return exit.UsageError(errors.New("--version, --signing-key and --out are required"))
		}
		manifest.Version = strings.TrimPrefix(manifest.Version, "v")
		if !f.Changed("feature-level") {
			manifest.Level = cmdenv.FeatureLevel()
		}
		at := time.Now()
		if created != "" {
			var err error
			if at, err = cmdenv.ParseTime("--created", created, at); err != nil {
				return err
			}
		}
		manifest.Created = at.Truncate(time.Second).UnixNano()
		file, key, err := env.ReadKey(c.Context(), keyPath)
		if err != nil {
			return err
		}
		if file.Role != releaseRole {
			return exit.LocalError(fmt.Errorf("%s is not a release key: its role is %q", keyPath, file.Role), "create one with `creto update keygen`")
		}
		if slices.ContainsFunc(paths, func(path string) bool { return sameFile(path, keyPath) }) {
			return exit.UsageError(fmt.Errorf("the files include the private key %s", keyPath), "remove it from the list of files")
		}
		w, err := os.OpenFile(out, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err != nil {
			return err
		}
		release, err := bundle.Create(w, manifest, paths, key)
		if err = errors.Join(err, w.Sync(), w.Close()); err != nil {
			return errors.Join(err, os.Remove(out))
		}
		return env.PrintObject(viewRelease(release))
	}
	return c
}

func sameFile(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(first, second)
}
