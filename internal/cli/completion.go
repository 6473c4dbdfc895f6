package cli

import (
	"fmt"
	"os"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// completionCmd prints a shell completion script. The script calls the binary for candidates, so
// they always match the installed version.
type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

func (*completionCmd) Help() string {
	return `Examples:

    echo 'source <(doubledutch completion bash)' >> ~/.bashrc
    echo 'source <(doubledutch completion zsh)' >> ~/.zshrc
    doubledutch completion fish > ~/.config/fish/completions/doubledutch.fish`
}

func (s *completionCmd) Run(console *cmdutil.Console) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(console.Out, strings.ReplaceAll(completionScripts[s.Shell], "SELF", cmdutil.ShellQuote(self)))
	return err
}

var completionScripts = map[string]string{
	// By default Bash splits words at colons, and then expects only the part after the last one.
	"bash": `__doubledutch_complete() {
    local word=${COMP_LINE:0:COMP_POINT} IFS=$'\n'
    word=${word##* }
    COMPREPLY=($(COMP_LINE=$COMP_LINE COMP_POINT=$COMP_POINT SELF))
    if [[ $COMP_WORDBREAKS == *:* && $word == *:* ]]; then
        COMPREPLY=("${COMPREPLY[@]#"${word%"${word##*:}"}"}")
    fi
}
complete -o default -F __doubledutch_complete doubledutch
`,
	"zsh": `autoload -U +X compinit && compinit
autoload -U +X bashcompinit && bashcompinit
complete -o default -C SELF doubledutch
`,
	"fish": `function __doubledutch_complete
    set -lx COMP_LINE (commandline -cp)
    test -z (commandline -ct); and set COMP_LINE "$COMP_LINE "
    SELF
end
complete -f -c doubledutch -a "(__doubledutch_complete)"
`,
}
