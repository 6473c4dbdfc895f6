package main

import (
	"context"
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
	"strings"
)

// prepareFunc compiles a driver if necessary, and returns its command line. root is the repository,
// and dir a directory for build output.
type prepareFunc func(ctx context.Context, root, dir string) ([]string, error)

func preparePython(script string) prepareFunc {
	return func(_ context.Context, root, _ string) ([]string, error) {
		return []string{"env", "PYTHONPATH=" + filepath.Join(root, "clients/python"), "python3", "-B", filepath.Join(root, "bench/drivers", script)}, nil
	}
}

func prepareTypeScript(ctx context.Context, root, _ string) ([]string, error) {
	err := compile(ctx, "node", filepath.Join(root, "clients/typescript/build.mjs"))
	return []string{"node", filepath.Join(root, "bench/drivers/cycles.mjs")}, err
}

func prepareJava(ctx context.Context, root, dir string) ([]string, error) {
	classes := filepath.Join(dir, "classes")
	args := []string{"-encoding", "UTF-8", "-d", classes, filepath.Join(root, "bench/drivers/Cycles.java")}
	err := filepath.WalkDir(filepath.Join(root, "clients/java/client/src/main/java/io"), func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".java") {
			args = append(args, path)
		}
		return err
	})
	if err == nil {
		err = compile(ctx, "javac", args...)
	}
	return []string{"java", "-cp", classes, "Cycles"}, err
}

func compile(ctx context.Context, program string, args ...string) error {
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", program, err, out)
	}
	return nil
}
