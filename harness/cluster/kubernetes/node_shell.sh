# Functions that run in the container of a broker or controller, with bash and no privileges.

# Sets `pid`, `state`, `ticks` and `words` to those of Kafka's JVM.
find_jvm() {
    local folder name word
    for folder in /proc/[0-9]*; do
        { read -r name <"$folder/comm"; } 2>/dev/null && [[ $name == java ]] || continue
        words=()
        while IFS= read -rd '' word; do words+=("$word"); done 2>/dev/null <"$folder/cmdline"
        pid=${folder#/proc/}
        [[ " ${words[*]} " == *" kafka.Kafka "* ]] && read_state && return
    done
    return 1
}

read_state() {
    local line fields
    { read -r line <"/proc/$pid/stat"; } 2>/dev/null || return
    read -ra fields <<<"${line##*)}"
    state=${fields[0]} ticks=${fields[19]}
}

jvm_state() { find_jvm && echo "$pid $ticks $state"; }

jvm_words() { find_jvm && printf '%s\0' "${words[@]}"; }

jvm_files() { find_jvm && ls -l "/proc/$pid/fd"; }

# The path may be relative to the JVM's working directory.
jvm_read() { find_jvm && (cd "/proc/$pid/cwd" && cat -- "$1"); }

# After SIGKILL it waits, because the sockets are closed last.
jvm_signal() {
    find_jvm && kill -s "$1" "$pid" || return
    local end=$((SECONDS + 10))
    while [[ $1 == KILL && -e /proc/$pid ]] && ((SECONDS < end)); do sleep 0.02; done
}

# jvm_pause SECONDS: a process that outlives this shell resumes the JVM if nothing else does.
jvm_pause() {
    find_jvm || return
    (
        trap '' HUP TERM
        first=$ticks end=$((SECONDS + $1))
        kill -s STOP "$pid"
        while sleep 0.5; read_state && [[ $ticks == "$first" && $state == T ]]; do
            ((SECONDS < end)) || kill -s CONT "$pid"
        done
    ) </dev/null >/dev/null 2>&1 &
}

# Prints the names of the folders in log directories, and fails if one cannot be read.
log_folders() (
    shopt -s nullglob dotglob
    find_jvm && cd "/proc/$pid/cwd"
    for home; do
        (cd -- "$home" && [[ -r . ]] && printf '%s\n' */) || exit
    done
)

# Prints the programs that these functions and the copy of the segments need, but lack.
missing_tools() {
    local name clock=date
    [[ $EPOCHREALTIME ]] && clock=
    for name in cat ls sh sleep stat tar $clock; do type -P "$name" >/dev/null || echo "$name"; done
}

wall_clock() { echo "${EPOCHREALTIME:-$(date +%s.%N)}"; }

# probe HOST PORT SECONDS PROTOCOL: sends ApiVersions. A TLS listener responds by closing.
probe() (
    { exec 3<>"/dev/tcp/$1/$2"; } 2>/dev/null || { echo refused; exit; }
    printf '\0\0\0\25\0\22\0\0\0\0kc\0\13kafka-chaos' >&3
    read -r -n 1 -t "$3" _ <&3 2>/dev/null
    case $?$4 in
        0* | 1tls) echo answered ;;
        1kafka) echo refused ;;
        *) echo silent ;;
    esac
)
