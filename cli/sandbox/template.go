package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/numeral"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/image"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

type templateView struct {
	Name      string `json:"name"`
	Image     string `json:"image"`
	Digest    string `json:"digest" table:"-"`
	Isolation string `json:"isolation"`
	resourcesView
	Warm              uint32       `json:"warm"`
	Ready             uint32       `json:"ready"`
	Nodes             uint32       `json:"nodes"`
	Budget            string       `json:"budget,omitempty"`
	MaxBudget         string       `json:"max_budget,omitempty"`
	Problems          []string     `json:"problems,omitempty"`
	ProvenanceBuilder string       `json:"provenance_builder,omitempty" table:"-"`
	ProvenanceKey     string       `json:"provenance_key,omitempty" table:"-"`
	VerifierKey       string       `json:"verifier_key,omitempty" table:"-"`
	Writable          bool         `json:"writable" table:"-"`
	Index             cmdenv.Count `json:"index" table:"-"`
}

func (t templateView) QuietID() string { return t.Name }

func templateOf(p *cretov1.SandboxPool) templateView {
	t := sandboxspec.FromAPI(p.GetTemplate())
	return templateView{
		Name: p.GetTemplate().GetName(), Image: t.Image, Digest: t.Digest, Isolation: t.Isolation, resourcesView: resourcesOf(p.GetTemplate().GetResources()),
		Warm: t.Warm, Ready: p.GetReady(), Nodes: p.GetNodes(), Problems: p.GetProblems(), ProvenanceBuilder: t.ProvenanceBuilder,
		ProvenanceKey: t.ProvenanceKey, VerifierKey: t.VerifierKey, Writable: t.Writable, Index: cmdenv.Count(p.GetIndex()),
		Budget: t.Budget, MaxBudget: t.MaxBudget,
	}
}

func newTemplateCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("template", "Manage sandbox templates and their warm pools", "",
		newTemplateSetCmd(env), newTemplateListCmd(env), newTemplateDeleteCmd(env))
}

func listPools(ctx context.Context, conn *creto.Client, tenant []byte) ([]*cretov1.SandboxPool, error) {
	r, err := cretov1.NewSandboxSessionServiceClient(conn).ListSandboxTemplates(ctx, &cretov1.ListSandboxTemplatesRequest{Tenant: tenant})
	return r.GetPools(), err
}

// findPool returns nil if the template does not exist.
func findPool(ctx context.Context, conn *creto.Client, tenant []byte, name string) (*cretov1.SandboxPool, error) {
	pools, err := listPools(ctx, conn, tenant)
	for _, p := range pools {
		if p.GetTemplate().GetName() == name {
			return p, nil
		}
	}
	return nil, err
}

func newTemplateListCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List templates and their warm pools", Args: cmdenv.NoArgs,
		Long: `List templates. WARM is the configured size of the pool, READY the number of idle sandboxes, and NODES
the number of nodes that have prepared the image. PROBLEMS says why other nodes have not.`,
		Example: "  creto sandbox template list",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, conn *creto.Client, tenant []byte) error {
				pools, err := listPools(ctx, conn, tenant)
				if err != nil {
					return err
				}
				return cmdenv.PrintList(env, cmdenv.Map(pools, templateOf))
			})
		},
	}
}

func newTemplateDeleteCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Short: "Delete a template and its warm pool",
		Long:    "Delete a template and its warm pool. Running sandboxes continue.\n\nSigned by the tenant's authority, or by a tenant admin (--as).",
		Example: "  creto sandbox template delete python",
		Args:    cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			body, err := (&kind.RemoveTemplateBody{Name: args[0]}).Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			return signing.Do(c.Context(), env, signing.ByAuthority, kind.RemoveTemplate, body)
		},
	}
}

func newTemplateSetCmd(env *cmdenv.Env) *cobra.Command {
	var given sandboxspec.Template
	var wait time.Duration
	c := &cobra.Command{
		Use: "set NAME", Short: "Create or change a template",
		Long: `Create a template, or change the given settings of an existing one. Running sandboxes keep the old
settings. The command then waits until a node has prepared the image.

--image is a registry reference, oci:DIR for an OCI layout, docker-archive:FILE for the output of
"docker save", or host for the node's own programs. Files must have the same path on the nodes. The
template pins the image's current digest; set the image again to follow a tag that has moved.

Signed by the tenant's authority, or by a tenant admin (--as).`,
		Example: "  creto sandbox template set node --image docker-archive:node.tar --memory 1GiB\n  creto sandbox template set node --warm 8",
		Args:    cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := resolveFlags(c.Context(), env, &given); err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				tenant := w.Tenant()
				current, err := findPool(ctx, w.Client, tenant[:], args[0])
				if err != nil {
					return err
				}
				if current == nil && !c.Flags().Changed("writable") {
					given.Writable = true
				}
				body, err := templateBody(env, args[0], current, &given, c.Flags())
				if err != nil {
					return exit.UsageError(err)
				}
				budget, err := changedBudget(args[0], current, &given, c.Flags())
				if err != nil {
					return exit.UsageError(err)
				}
				if _, err := w.Do(ctx, kind.SetTemplate, body); err != nil {
					return err
				}
				if budget != nil {
					if _, err := w.Do(ctx, kind.SetTemplateBudget, budget); err != nil {
						return fmt.Errorf("template %q was set, but not its budget: %w", args[0], err)
					}
				}
				return awaitPool(c.Context(), env, w, args[0], wait)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&given.Image, "image", "", "registry reference, oci:DIR, docker-archive:FILE or host")
	f.StringVar(&given.Digest, "digest", "", "digest of the image as sha256:HEX, if this machine cannot read the image")
	f.Uint32Var(&given.Warm, "warm", 0, "number of idle sandboxes to keep ready, across all nodes")
	f.BoolVar(&given.Writable, "writable", false, "let sandboxes change the image's files (default true for a new template)")
	limitFlags(c, &given, func(value string) string { return " (default " + value + ")" })
	f.StringVar(&given.Budget, "budget", "", "default budget of each run, such as 5USD; '' removes it")
	f.StringVar(&given.MaxBudget, "max-budget", "", "the largest budget of a run, which it gets if there is no default; '' removes it")
	f.StringVar(&given.ProvenanceBuilder, "provenance-builder", "", "require SLSA provenance from the builder with this ID")
	f.StringVar(&given.ProvenanceKey, "provenance-key", "", "PEM file with the public key that signs the provenance")
	f.StringVar(&given.VerifierKey, "verifier-key", "", "PEM file with a verifier's public key; requires its attestation result (EAR) in each receipt")
	f.DurationVar(&wait, "wait", 5*time.Minute, "how long to wait for a node to prepare the image; 0 does not wait")
	return c
}

// resolveFlags replaces the names of key files with their contents, and finds the image's digest.
func resolveFlags(ctx context.Context, env *cmdenv.Env, t *sandboxspec.Template) error {
	for _, key := range []*string{&t.ProvenanceKey, &t.VerifierKey} {
		if *key == "" {
			continue
		}
		text, err := env.ReadText(*key, cmdenv.MaxConfig)
		if err != nil {
			return exit.LocalError(fmt.Errorf("read key: %w", err))
		}
		if len(text) == 0 { // it would remove the requirement
			return exit.LocalError(fmt.Errorf("the key file %s is empty", *key))
		}
		*key = string(text)
	}
	if t.Image == "" || t.Digest != "" {
		return nil
	}
	ref, digest, err := image.Resolve(ctx, t.Image)
	if err != nil {
		return exit.LocalError(err, "--image takes a registry reference, oci:DIR, docker-archive:FILE or host; if only the nodes can read it, add --digest")
	}
	t.Image, t.Digest = ref, "sha256:"+cmdenv.HexHash(digest)
	return nil
}

// templateBody applies the flags that were given to the current template, which can be nil.
func templateBody(env *cmdenv.Env, name string, current *cretov1.SandboxPool, given *sandboxspec.Template, flags *pflag.FlagSet) ([]byte, error) {
	t := given
	if current != nil {
		t = sandboxspec.FromAPI(current.GetTemplate())
		override(flags.Changed("image"), &t.Image, given.Image)
		override(given.Digest != "", &t.Digest, given.Digest)
		override(flags.Changed("isolation"), &t.Isolation, given.Isolation)
		override(flags.Changed("warm"), &t.Warm, given.Warm)
		override(flags.Changed("writable"), &t.Writable, given.Writable)
		override(flags.Changed("cpu"), &t.CPU, given.CPU)
		override(flags.Changed("memory"), &t.Memory, given.Memory)
		override(flags.Changed("processes"), &t.Processes, given.Processes)
		override(flags.Changed("disk"), &t.Disk, given.Disk)
		override(flags.Changed("provenance-builder"), &t.ProvenanceBuilder, given.ProvenanceBuilder)
		override(flags.Changed("provenance-key"), &t.ProvenanceKey, given.ProvenanceKey)
		override(flags.Changed("verifier-key"), &t.VerifierKey, given.VerifierKey)
	}
	if t.Image == "" {
		return nil, fmt.Errorf("template %q needs --image", name)
	}
	body, err := t.Body(name)
	if err != nil {
		return nil, err
	}
	if len(body.BuilderKey) > 0 {
		if err := image.CheckBuilderKey(body.BuilderKey); err != nil {
			return nil, fmt.Errorf("--provenance-key: %w", err)
		}
	}
	if err := driver.CheckDisk(body.Resources); err != nil {
		env.Infof("warning: %v", err)
	}
	return body.Encode()
}

// changedBudget returns the body that sets the template's budget, or nil if the flags leave it as it is.
func changedBudget(name string, current *cretov1.SandboxPool, given *sandboxspec.Template, flags *pflag.FlagSet) ([]byte, error) {
	if err := cmp.Or(numeral.Check(given.Budget), numeral.Check(given.MaxBudget)); err != nil {
		return nil, fmt.Errorf("budget %w", err)
	}
	old := sandboxspec.FromAPI(current.GetTemplate())
	t := *old
	override(flags.Changed("budget"), &t.Budget, given.Budget)
	override(flags.Changed("max-budget"), &t.MaxBudget, given.MaxBudget)
	b, err := t.BudgetBody(name)
	if err != nil || string(b.Default) == old.Budget && string(b.Max) == old.MaxBudget {
		return nil, err
	}
	return b.Encode()
}

func override[T any](changed bool, field *T, value T) {
	if changed {
		*field = value
	}
}

const (
	poolPollInterval = 100 * time.Millisecond
	// problemGrace is how long after one node's failure another node may still succeed.
	problemGrace = 2 * time.Second
)

// awaitPool waits until a node has prepared a template, and prints the template.
func awaitPool(ctx context.Context, env *cmdenv.Env, w *signing.Actor, name string, wait time.Duration) error {
	tenant, started := w.Tenant(), time.Now()
	lastHealthy, announced := started, false
	for {
		pool, err := findPool(ctx, w.Client, tenant[:], name)
		if err == nil && pool == nil {
			err = errors.New("it was deleted")
		}
		if err != nil {
			return fmt.Errorf("template %q was set, but reading it failed: %w", name, err)
		}
		if len(pool.GetProblems()) == 0 {
			lastHealthy = time.Now()
		}
		switch waited := time.Since(started); {
		case pool.GetNodes() > 0 || wait <= 0:
			return env.PrintObject(templateOf(pool))
		case len(pool.GetProblems()) > 0 && (time.Since(lastHealthy) > problemGrace || waited > wait):
			return &exit.Failure{
				Code: exit.Refused, Err: fmt.Errorf("template %q was set, but no node can serve it: %s", name, strings.Join(pool.GetProblems(), "; ")),
				Hints: []string{"fix the cause and set the template again, or remove it with `creto sandbox template delete`"},
			}
		case waited > wait:
			return &exit.Failure{
				Code: exit.Unavailable, Err: fmt.Errorf("template %q was set, but no node has prepared it within %s", name, wait),
				Hints: []string{"check that a `creto sandbox-node` is running; `creto sandbox template list` shows the progress"},
			}
		case waited > time.Second && !announced:
			announced = true
			env.Infof("template %q is set; waiting for a sandbox node to prepare the image (Ctrl-C stops waiting)", name)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(poolPollInterval):
		}
	}
}
