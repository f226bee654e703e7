// Creto-sandbox-controller serves the resources of Kubernetes agent-sandbox with Creto's sandboxes.
// See docs/guides/sandbox-kubernetes.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/creto-systems/creto/deploy/kubernetes/internal/controller"
	"github.com/creto-systems/creto/deploy/kubernetes/internal/creto"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "creto-sandbox-controller:", err)
		os.Exit(1)
	}
}

func run() error {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	flag.StringVar(&rules.ExplicitPath, "kubeconfig", "", "kubeconfig `file` (default: as kubectl, or the Pod's service account)")
	urls := flag.String("api-url", os.Getenv("CRETO_API_URL"), "`URLs` of Creto's HTTP API, separated by commas [CRETO_API_URL]")
	tenant := flag.String("tenant", os.Getenv("CRETO_TENANT"), "tenant `ID` [CRETO_TENANT]")
	ca := flag.String("ca", os.Getenv("CRETO_CA"), "`file` with Creto's trust bundle, PEM [CRETO_CA]")
	tokenFile := flag.String("token-file", os.Getenv("CRETO_TOKEN_FILE"), "`file` with the token that manages templates [CRETO_TOKEN_FILE]")
	flag.Parse()
	if flag.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q", flag.Arg(0))
	}
	if *urls == "" || *tenant == "" || *tokenFile == "" {
		return errors.New("--api-url, --tenant and --token-file are required")
	}

	api, err := creto.New(*urls, *tenant, *ca)
	if err != nil {
		return err
	}
	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, nil).ClientConfig()
	if err != nil {
		return fmt.Errorf("load kubeconfig: %w", err)
	}
	config.QPS = -1 // the API server's priority and fairness rules apply instead
	kube, err := dynamic.NewForConfig(config)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return controller.Run(ctx, controller.Config{Kube: kube, Creto: api, TokenFile: *tokenFile, Log: slog.Default()})
}
