# Makes `.venv/bin/train` work for a command of the project.
#
# Arguments: the shared environment, the attempt's own prefix, and the path of the link to that environment.
# The shared environment is read-only, so the link is redirected to a directory of links into both.
set -e
shared=$1 prefix=$2 link=./$3
merged=$prefix/merged

[ -n "$(ls "$prefix/bin")" ] || exit 0

mkdir "$merged"
ln -s "$shared"/* "$merged"
rm "$merged/bin"
mkdir "$merged/bin"
ln -s "$shared"/bin/* "$merged/bin"
ln -sf "$prefix"/bin/* "$merged/bin"
ln -sfn "$merged" "$link" || echo "warning: the project's commands are on PATH, but not in $3/bin" >&2
