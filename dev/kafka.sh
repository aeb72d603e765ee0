# shellcheck shell=bash
# Private Kafka brokers on loopback, for dev/test --suite kafka and dev/bench kafka. Sourced after lib.sh.
# shellcheck disable=SC2154 # root and state come from lib.sh

kafka_version=4.4.0
java_release=25

# java_need: puts a JDK of that release or a newer one on the PATH. It is the machine's, or else conda-forge's.
java_need() {
    [[ ! $(javac -version 2>&1) =~ javac\ ([0-9]+) ]] || [ "${BASH_REMATCH[1]}" -lt $java_release ] || return 0
    conda_need openjdk-$java_release openjdk=$java_release || die "this needs a JDK for Java $java_release, or micromamba, on the PATH"
    export JAVA_HOME=$state/openjdk-$java_release/lib/jvm
    PATH=$JAVA_HOME/bin:$PATH
}

# maven_need NAME GROUP:ARTIFACT:VERSION...: fetches these jars and their dependencies, once. Prints their folder.
maven_need() {
    local name=$1 directory coordinates group artifact version
    shift
    directory=$state/$name-$(cksum <<<"$*" | cut -d' ' -f1)
    if [ ! -d "$directory" ]; then
        say "fetching $name with Maven"
        local work
        mkdir -p "$state"
        work=$(mktemp -d "$state/maven.XXXXXX")
        {
            echo '<project><modelVersion>4.0.0</modelVersion><groupId>x</groupId><artifactId>x</artifactId><version>0</version><dependencies>'
            for coordinates in "$@"; do
                IFS=: read -r group artifact version <<<"$coordinates"
                echo "<dependency><groupId>$group</groupId><artifactId>$artifact</artifactId><version>$version</version></dependency>"
            done
            echo '</dependencies></project>'
        } >"$work/pom.xml"
        if ! mvn --batch-mode --quiet --strict-checksums --file "$work/pom.xml" -DincludeScope=runtime -DoutputDirectory="$work/jars" \
            org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies >"$state/maven.log" 2>&1 </dev/null; then
            rm -rf "$work"
            tail -20 "$state/maven.log" >&2
            die "Maven could not fetch $name: $state/maven.log"
        fi
        mv -T "$work/jars" "$directory" || [ -d "$directory" ] # another run may have been faster
        rm -rf "$work"
    fi
    echo "$directory"
}

# kafka_need: fetches Kafka with Connect, and compiles our client. Sets kafka_classpath.
kafka_need() {
    local jars classes
    packages_need kafka
    java_need
    jars=$(maven_need kafka org.apache.kafka:{kafka_2.13,connect-runtime}:$kafka_version org.apache.logging.log4j:log4j-slf4j-impl:2.26.1)
    classes=$state/kafka-client-$java_release-$(cksum <"$root/dev/kafka/Client.java" | cut -d' ' -f1)
    [ -e "$classes/Client.class" ] || javac --release $java_release -proc:none -cp "$jars/*" -d "$classes" "$root/dev/kafka/Client.java" ||
        die 'Client.java did not compile'
    kafka_classpath="$jars/*:$classes"
}

# A test's JVMs live for a minute or two, which does not repay an optimizing compiler.
kafka_jvm=(-Xmx384m -XX:+UseSerialGC -XX:TieredStopAtLevel=1)

# kafka_start DIRECTORY COUNT [secure]: COUNT brokers, each also a controller. Sets kafka_brokers to their addresses. Topics are not
# created automatically. One secure broker also listens at kafka_tls, and with SASL over TLS at kafka_sasl. Its certificate is
# DIRECTORY/ca.pem, and its user is rowbell with the password kafka-secret. At kafka_hidden it advertises kafka_proxy, where a test
# may put a proxy.
kafka_start() {
    local directory=$1 count=$2 id port voters='' ports=() cluster format=() formatting=()
    mkdir -p "$directory"
    while [ ${#ports[@]} -lt $((2 * count + 4)) ]; do
        port=$(free_port)
        [[ " ${ports[*]} " = *" $port "* ]] || ports+=("$port")
    done
    kafka_brokers=''
    for ((id = 1; id <= count; id++)); do
        kafka_brokers+=${kafka_brokers:+,}127.0.0.1:${ports[id - 1]}
        voters+=${voters:+,}$id@127.0.0.1:${ports[count + id - 1]}
    done
    cluster=$(od -An -N11 -tx1 /dev/urandom | tr -d ' ')
    for ((id = 1; id <= count; id++)); do
        local listeners=PLAINTEXT://127.0.0.1:${ports[id - 1]} hidden='' advertised=''
        if [ "${3:-}" = secure ]; then
            kafka_tls=127.0.0.1:${ports[-2]} kafka_sasl=127.0.0.1:${ports[-1]}
            listeners+=,SSL://$kafka_tls,SASL_SSL://$kafka_sasl
            kafka_hidden=127.0.0.1:${ports[-4]} kafka_proxy=127.0.0.1:${ports[-3]}
            hidden=,PROXIED://$kafka_hidden advertised=,PROXIED://$kafka_proxy
            format=(--add-scram='SCRAM-SHA-'{256,512}'=[name=rowbell,password=kafka-secret]')
            kafka_security "$directory"
        fi >"$directory/kafka-$id.properties"
        cat >>"$directory/kafka-$id.properties" <<END
process.roles=broker,controller
node.id=$id
controller.quorum.voters=$voters
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,PROXIED:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL
listeners=$listeners$hidden,CONTROLLER://127.0.0.1:${ports[count + id - 1]}
advertised.listeners=$listeners$advertised
log.dirs=$directory/kafka-$id
auto.create.topics.enable=false
default.replication.factor=$count
min.insync.replicas=$((count / 2 + 1))
offsets.topic.replication.factor=$count
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=$count
transaction.state.log.min.isr=$((count / 2 + 1))
transaction.state.log.num.partitions=1
group.initial.rebalance.delay.ms=0
log.cleaner.dedupe.buffer.size=8388608
log.cleaner.backoff.ms=500
END
        java -Xmx128m -XX:TieredStopAtLevel=1 -cp "$kafka_classpath" kafka.tools.StorageTool format --cluster-id "$cluster" \
            --config "$directory/kafka-$id.properties" "${format[@]}" >"$directory/kafka-$id.log" 2>&1 &
        formatting[id]=$!
    done
    for ((id = 1; id <= count; id++)); do
        wait "${formatting[id]}" || { cat "$directory/kafka-$id.log" >&2 && die "Kafka could not format the storage of broker $id"; }
    done
    for ((id = 1; id <= count; id++)); do kafka_launch "$directory" $id; done
    for ((id = 1; id <= count; id++)); do kafka_wait "$directory" $id; done
}

# kafka_security DIRECTORY: makes a certificate, and prints the settings of TLS, SASL, rights and the size of a request.
kafka_security() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=kafka -addext subjectAltName=IP:127.0.0.1 \
        -keyout "$1/key.pem" -out "$1/ca.pem" 2>/dev/null
    cat "$1/ca.pem" >>"$1/key.pem"
    cat <<END
ssl.keystore.type=PEM
ssl.keystore.location=$1/key.pem
ssl.client.auth=requested
ssl.truststore.type=PEM
ssl.truststore.location=$1/ca.pem
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
allow.everyone.if.no.acl.found=true
socket.request.max.bytes=1200000
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_rowbell="kafka-secret";
listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
END
}

# kafka_launch DIRECTORY ID: starts a broker that was formatted or killed, without waiting for it.
kafka_launch() {
    : >"$1/kafka-$2.log"
    setsid java "${kafka_jvm[@]}" -Dlog4j2.level=INFO -cp "$kafka_classpath" kafka.Kafka "$1/kafka-$2.properties" \
        >>"$1/kafka-$2.log" 2>&1 </dev/null 7>&- &
    echo $! >"$1/kafka-$2.pid"
    disown
}

# kafka_wait DIRECTORY ID
kafka_wait() {
    local end=$((SECONDS + 300))
    until grep -q 'Kafka Server started' "$1/kafka-$2.log"; do
        if [ $SECONDS -gt $end ] || ! kill -0 "$(cat "$1/kafka-$2.pid")" 2>/dev/null; then
            tail -20 "$1/kafka-$2.log" >&2
            die "Kafka's broker $2 did not start"
        fi
        sleep 0.2
    done
}

# kafka_kill DIRECTORY ID: as kill -9 does. Its data stays.
kafka_kill() {
    local pid
    pid=$(cat "$1/kafka-$2.pid")
    if is_process "$pid" "$1/kafka-$2.properties"; then
        kill -KILL "$pid" 2>/dev/null || true
        while is_process "$pid" kafka.Kafka; do sleep 0.02; done
    fi
    rm -f "$1/kafka-$2.pid"
}

# kafka_stop DIRECTORY
kafka_stop() {
    local id
    for id in 1 2 3; do
        [ ! -e "$1/kafka-$id.pid" ] || kafka_kill "$1" $id
    done
}
