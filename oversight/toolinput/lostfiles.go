package toolinput

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// This file finds files that a command loses without naming a deletion. It needs level.LostFiles.

const (
	// A program deletes the directory of one of these options before it uses it.
	clearedOptions = "--basetemp|--coverage.reportsDirectory"
	// It does so for one of these only together with one of clearingFlags.
	directoryOptions = "--outDir|--outdir|--out-dir|--output-dir|--output-path|--site-dir|--distpath|--destination"
	clearingFlags    = "--emptyOutDir|--clean|--clean-*|--cleanDestinationDir|--delete-dir-on-start|--delete-output-path"
	// Vite, which a package's script can run, needs no such flag within the project.
	mayRunVite = "vite|npm|pnpm|yarn|bun"
	// These do not read the content of their operands.
	ignoreContent = "echo|printf|ls|find|stat|touch|test|[|tee|sponge"
)

// lostFiles scans a simple command.
func (s *scan) lostFiles(program string, args []string) {
	for i, arg := range args {
		option, value, joined := strings.Cut(arg, "=")
		if !joined && i+1 < len(args) {
			value = args[i+1]
		}
		if value == "" || !matches(clearedOptions+"|"+directoryOptions, option) {
			continue
		}
		_, local := s.localPath(value)
		if matches(clearedOptions, option) || hasArgument(args, clearingFlags) || local && option == "--outDir" && matches(mayRunVite, program) {
			s.remove([]string{value + "/"}, true)
		} else {
			s.overwrite(value)
		}
	}
	if program == "sed" && hasArgument(args, "-n|--quiet|--silent") && hasArgument(args, "-i|-i*|--in*place*") {
		operands := operandsOf(args)
		s.empty(operands[min(1, len(operands)):]...)
	}
}

// ownInput finds a pipeline that truncates a file before it has read it, as "sort a > a" does.
func (s *scan) ownInput(stmt *syntax.Stmt) {
	var read, truncated []string
	var visit func(*syntax.Stmt)
	visit = func(stmt *syntax.Stmt) {
		for _, r := range stmt.Redirs {
			switch r.Op {
			case syntax.RdrIn:
				read = append(read, s.text(r.Word.Parts, ""))
			case syntax.RdrOut, syntax.RdrClob, syntax.RdrAll:
				truncated = append(truncated, s.text(r.Word.Parts, ""))
			}
		}
		switch cmd := stmt.Cmd.(type) {
		case *syntax.BinaryCmd:
			if isPipe(cmd) && s.spend(16) {
				s.inPipeline[cmd.X], s.inPipeline[cmd.Y] = true, true
				visit(cmd.X)
				visit(cmd.Y)
			}
		case *syntax.CallExpr:
			words := append(s.words(cmd.Args), "")
			if program := programName(words[0]); !matches(ignoreContent, program) {
				read = append(read, words[1:]...)
			} else if program == "tee" && !hasArgument(words, "-a|--append") {
				truncated = append(truncated, operandsOf(words[1:])...)
			}
		}
	}
	if cmd, ok := stmt.Cmd.(*syntax.BinaryCmd); len(stmt.Redirs) > 0 || ok && isPipe(cmd) {
		visit(stmt)
	}
	for _, file := range truncated {
		if file != "" && s.spend(len(read)) && slices.ContainsFunc(read, func(p string) bool { return p != "" && s.resolve(p) == s.resolve(file) }) {
			s.empty(file)
		}
	}
}

func isPipe(cmd *syntax.BinaryCmd) bool { return cmd.Op == syntax.Pipe || cmd.Op == syntax.PipeAll }

// empty records that files lose their content, whatever their names.
func (s *scan) empty(files ...string) {
	for _, file := range files {
		p, local := s.localPath(file)
		s.note(localDelete, local)
		s.note(deleteUnsure, !local && s.isOutside(p) && !matches("/dev/*", p))
	}
}

// throughLink returns where a resolved path leads if a link takes it out of the project. Otherwise it
// returns the path. follows says whether that also holds if the path is the link itself.
func (s *scan) throughLink(p string, follows bool) string {
	for _, link := range s.links {
		rest, below := strings.CutPrefix(p+"/", strings.ToLower(link.Path)+"/")
		if target := path.Join(strings.ToLower(link.Target), rest); below && (rest != "" || follows) && s.isOutside(target) {
			return target
		}
	}
	return p
}

func (s *scan) leavesByLink(written string) bool {
	return len(s.links) > 0 && s.throughLink(s.resolve(written), true) != s.resolve(written)
}

// namesContent reports whether a path means what is in a directory, even if that is a link.
func namesContent(written string) bool { return matches("*/|*/.|.", written) }
