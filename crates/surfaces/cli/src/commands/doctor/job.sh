# Checks the code transfer, the writable directories and the outputs.
set -e
for directory in . "$HOME" "$TMPDIR" /dev/shm; do
  file=$(mktemp -p "$directory") || {
    echo "cannot write to $directory"
    exit 1
  }
  rm "$file"
done
echo ok >doctor.txt
echo "ran as $(id -un 2>/dev/null || id -u)"
