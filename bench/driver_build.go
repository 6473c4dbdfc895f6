package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// ourLibrary is the drivers' name for the DoubleDutch client.
const ourLibrary = "doubledutch"

// prepareFunc installs a library and compiles its driver if necessary, and returns the driver's
// command line up to the library's name. root is the repository, and dir a directory for build
// output.
type prepareFunc func(ctx context.Context, root, dir, library string) ([]string, error)

func preparePython(script string) prepareFunc {
	return func(ctx context.Context, root, _, library string) ([]string, error) {
		python, drivers := "python3", filepath.Join(root, "bench/drivers")
		if library != ourLibrary {
			venv := filepath.Join(root, "bin/bench-python")
			python = filepath.Join(venv, "bin/python")
			if _, err := os.Stat(filepath.Join(venv, "bin/pip")); err != nil {
				if err := compile(ctx, "python3", "-m", "venv", venv); err != nil {
					return nil, err
				}
			}
			if err := compile(ctx, python, "-m", "pip", "install", "--quiet", "--requirement", filepath.Join(drivers, "requirements.txt")); err != nil {
				return nil, err
			}
		}
		return []string{"env", "PYTHONPATH=" + filepath.Join(root, "clients/python"), python, "-B", filepath.Join(drivers, script), library}, nil
	}
}

func prepareTypeScript(ctx context.Context, root, _, library string) ([]string, error) {
	drivers := filepath.Join(root, "bench/drivers")
	command := []string{"node", filepath.Join(drivers, "cycles.mjs"), library}
	if library == ourLibrary {
		return command, compile(ctx, "node", filepath.Join(root, "clients/typescript/build.mjs"))
	}
	return command, compile(ctx, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefix", drivers)
}

var javaDrivers = map[string]string{ourLibrary: "DoubleDutchCycles", "jetcd": "JetcdCycles", "redisson": "RedissonCycles"}

func prepareJava(ctx context.Context, root, dir, library string) (_ []string, err error) {
	drivers, main := filepath.Join(root, "bench/drivers"), javaDrivers[library]
	classes := filepath.Join(dir, library+"-classes")
	classPath := classes + ":" + filepath.Join(classes, "*")
	args := []string{
		"-encoding", "UTF-8", "-proc:none", "-cp", classPath, "-d", classes,
		filepath.Join(drivers, "Cycles.java"), filepath.Join(drivers, main+".java"),
	}
	if library == ourLibrary {
		err = filepath.WalkDir(filepath.Join(root, "clients/java/client/src/main/java/io"), func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, ".java") {
				args = append(args, path)
			}
			return err
		})
	} else {
		err = compile(ctx, "mvn", "--quiet", "--batch-mode", "--file", filepath.Join(drivers, "pom.xml"), "--activate-profiles", library,
			"dependency:copy-dependencies", "-DoutputDirectory="+classes)
	}
	if err != nil {
		return nil, err
	}
	return []string{"java", "-cp", classPath, main, library}, compile(ctx, "javac", args...)
}

func compile(ctx context.Context, program string, args ...string) error {
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", program, err, out)
	}
	return nil
}
