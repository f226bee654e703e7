# Git runs this script for every hook in a coding agent's process tree, because core.hooksPath names
# its directory. It checks a push, and then runs the hook that git would have run. The lines above
# set $setting, which is the part of GIT_CONFIG_PARAMETERS that names this directory.

name=${0##*/}

# own_git runs git with the repository's own core.hooksPath.
own_git() (
	while :; do
		case $GIT_CONFIG_PARAMETERS in
		*"$setting"*) GIT_CONFIG_PARAMETERS="${GIT_CONFIG_PARAMETERS%%"$setting"*}'creto.forward=1'${GIT_CONFIG_PARAMETERS#*"$setting"}" ;;
		*) break ;;
		esac
	done
	GIT_TRACE2_EVENT=0 exec git "$@" </dev/null
)

# One git command runs many hooks, so the first leaves the repository's directories for the others.
newline='
'
cache=/dev/null key="$GIT_TRACE2_PARENT_SID $PWD $GIT_DIR"
case $GIT_TRACE2_PARENT_SID:$GIT_TRACE2_EVENT in
?*:/*/trace) cache=${GIT_TRACE2_EVENT%/trace}/directories ;;
esac
if ! [ -r "$cache" ] || ! { IFS= read -r first && IFS= read -r common && IFS= read -r hooks && IFS= read -r last; } <"$cache" ||
	[ "$first" != "$key" ] || [ "$last" != "$key" ]; then
	if found=$(own_git rev-parse --git-common-dir --git-path hooks 2>/dev/null); then
		common=${found%%"$newline"*} hooks=${found#*"$newline"}
		printf '%s\n' "$key" "$found" "$key" 2>/dev/null >"$cache"
	else # git is still creating the repository
		common=${GIT_DIR:-.git} hooks=${GIT_DIR:-.git}/hooks
	fi
fi
if [ "$hooks" -ef "${0%/*}" ]; then
	echo "creto: core.hooksPath names Creto's own hooks in $hooks; unset it in git's configuration" >&2
	exit 1
fi

# Git LFS adds its hooks to a repository when it first uses it, but not while this directory replaces
# them. Without its pre-push hook, a push succeeds and uploads no object.
case $name in
pre-push | post-checkout | post-commit | post-merge)
	if [ ! -e "$hooks/pre-push" ] && command -v git-lfs >/dev/null &&
		{ [ -d "$common/lfs" ] || { [ "$name" = pre-push ] && own_git config lfs.storage >/dev/null; }; }; then
		own_git lfs update >/dev/null 2>&1 # it replaces no hook of the repository
	fi
	;;
esac

# untraced_push succeeds if git may be pushing while its trace is turned off. It sets $words to git's
# arguments, $session, and $id, which is the same for all hooks of that command.
untraced_push() {
	case $GIT_TRACE2_EVENT in /*/trace) return 1 ;; esac
	if [ -r "/proc/$PPID/cmdline" ]; then
		words=$(tr '\0' '\n' <"/proc/$PPID/cmdline")
	else
		words=$(ps -ww -o args= -p "$PPID" | tr ' ' '\n')
	fi
	case $words$newline in *"${newline}push$newline"*) ;; *) return 1 ;; esac
	session=$(own_git config creto.session) && id=$(printf %s "$words" | cksum) && id=untraced-$PPID-${id%% *}
}

# --no-verify does not skip this hook, which git runs when a push updates a remote-tracking ref.
if [ "$name $1" = "reference-transaction committed" ] && untraced_push && [ ! -e "$session/seen/$id" ]; then
	{
		printf 'dir %s\n' "$PWD"
		printf '%s\n' "$words" | sed 's/^/arg /'
		own_git config --get-regexp '^remote\..*\.(url|pushurl|push|mirror)$' | sed 's/^/config /'
	} >"$session/$id" && mv "$session/$id" "$session/trace/$id"
fi 2>/dev/null

# Git has put its own directory before git.sh, and a hook can be an installer too.
PATH=${0%/*}-bin:$PATH

if [ "$name" != pre-push ]; then
	[ -x "$hooks/$name" ] || exit 0
	exec "$hooks/$name" "$@"
fi

updates=$(cat) || exit 1
print_updates() { [ -z "$updates" ] || printf '%s\n' "$updates"; }

case $2 in
/* | ./* | ../* | file://*) ;;
*)
	session=$(own_git config creto.session)
	if [ ! -r "$session/check" ] && [ ! -O "$0" ]; then
		echo "creto: nothing was pushed, because Creto cannot check a coding agent's push as another user; push without sudo" >&2
		exit 1
	elif [ ! -r "$session/check" ]; then
		echo "creto: nothing was pushed, because the coding agent's session that started this process has ended; push from another shell" >&2
		exit 1
	fi
	print_updates | /bin/sh "$session/check" "$1" "$2" || exit 1
	untraced_push && true >"$session/seen/$id"
	;;
esac

# push.sh sets the variable in place of --no-verify.
if [ -x "$hooks/pre-push" ] && [ "$CRETO_GIT_NO_VERIFY" != "$PPID" ]; then
	print_updates | "$hooks/pre-push" "$@"
fi
