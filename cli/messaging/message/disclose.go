package message

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

func newDiscloseCmd(env *cmdenv.Env) *cobra.Command {
	var out string
	c := &cobra.Command{
		Use: "disclose ID", Short: "Write a proof of one message for creto verify",
		Long: `Write a file that proves who sent a message, to whom, when and with what content. The file contains
that content unencrypted, and reveals no other message. The sender or the recipient can create it
for 90 days.

The store does not keep content, so pass the message's bytes on stdin. If only the final newline
differs, the command corrects it and says so.`,
		Example: `  creto message disclose 42 --agent reviewer --out 42.creto-message <inbox/42
  creto verify 42.creto-message --trust trust.txt`,
		Args: cmdenv.ExactArgs("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := parseID(args[0])
			if err != nil {
				return err
			}
			content, err := readContent(c.Context(), env, kind.MaxContent+len("\r\n"))
			if err != nil {
				return err
			}
			return withMailbox(c.Context(), env, func(ctx context.Context, box client) error {
				file, err := box.Disclose(ctx, id, content)
				for _, other := range otherEndings(content) {
					if !errors.Is(err, mailbox.ErrContent) {
						break
					}
					if file, err = box.Disclose(ctx, id, other); err == nil {
						env.Infof("the message differs from stdin in its final newline; disclosing it as it was sent")
					}
				}
				if err != nil {
					return err
				}
				return env.Output(out, file, false)
			})
		},
	}
	c.Flags().StringVar(&out, "out", "", "file to create (default: stdout)")
	return c
}

// otherEndings returns content with each possible final newline, which shells add and remove.
func otherEndings(content []byte) [][]byte {
	bare, cut := bytes.CutSuffix(content, []byte("\n"))
	crlf := bare
	if cut {
		crlf = bytes.TrimSuffix(bare, []byte("\r"))
	}
	return [][]byte{bare, crlf, slices.Concat(crlf, []byte("\n")), slices.Concat(crlf, []byte("\r\n"))}
}
