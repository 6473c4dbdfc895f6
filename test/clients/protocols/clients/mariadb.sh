# The lock functions, through MariaDB's command-line client.
source ./check.sh
client mariadb mariadb-client
sql() { mariadb --no-defaults --host="$host" --port="$port" --user=worker --skip-column-names --batch --execute="$1"; }

check lock $'1\n1' sql "SELECT GET_LOCK('mariadb', 0); SELECT RELEASE_LOCK('mariadb')"
check reentrancy $'1\n1\n2' sql "SELECT GET_LOCK('mariadb', 0); SELECT GET_LOCK('mariadb', 0); SELECT RELEASE_ALL_LOCKS()"
check inspect $'1\n1' sql "SELECT GET_LOCK('mariadb', 0); SELECT IS_USED_LOCK('mariadb') = CONNECTION_ID()"
check 'end of connection' 1 sql "SELECT GET_LOCK('mariadb', 60)"
# The query of DistributedLock for .NET, and what its driver sends after a cancelled statement.
try="SELECT CASE WHEN IS_USED_LOCK('net') = CONNECTION_ID() THEN 103 ELSE IFNULL(GET_LOCK('net', 4294967295), 104) END"
check 'expressions around the functions' $'1\n103\n0' sql "$try; $try; SELECT SLEEP(0) INTO @slept; SELECT @slept; DO RELEASE_LOCK('net')"
report '' end
