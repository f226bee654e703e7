package creto_test

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	creto "github.com/creto-systems/creto/sdk/go"
)

func ExampleSandboxes_Create() {
	ctx := context.Background()
	client, err := creto.Dial(ctx, creto.Options{
		Addrs: strings.Split(os.Getenv("CRETO_ADDR"), ","), CA: os.Getenv("CRETO_CA"), Token: os.Getenv("CRETO_TOKEN"),
	})
	if err != nil {
		log.Print(err)
		return
	}
	defer client.Close()
	sandboxes, err := client.Sandboxes()
	if err != nil {
		log.Print(err)
		return
	}

	s, err := sandboxes.Create(ctx, creto.SandboxOptions{Template: "python", IdleTimeout: time.Minute})
	if err != nil {
		log.Print(err)
		return
	}
	defer s.Kill(ctx)
	r, err := s.Run(ctx, creto.Command{Args: []string{"python3", "-"}, Stdin: strings.NewReader("print(6 * 7)")})
	switch {
	case errors.Is(err, creto.ErrMemoryLimit):
		log.Print("the sandbox ran out of memory")
	case err != nil:
		log.Print(err)
	default:
		log.Printf("exit code %d: %s", r.ExitCode, r.Stdout)
	}
}
