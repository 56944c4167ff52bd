<?php
// Installs Roundcube's schema, and does what a user's session does with the database.
define('INSTALL_PATH', $argv[1] . '/');
require_once INSTALL_PATH . 'program/include/clisetup.php';

function expect($seen, $expected, $what) {
    if ($seen !== $expected) {
        fwrite(STDERR, "$what: " . var_export($seen, true) . "\n");
        exit(1);
    }
}

rcmail_utils::db_init(INSTALL_PATH . 'SQL');
expect(rcmail_utils::db_update(INSTALL_PATH . 'SQL', 'roundcube', null, ['errors' => true]), true, 'update');
$app = rcube::get_instance();
$db = $app->get_dbh();
$installer = rcmail_install::get_instance();
$installer->config = $app->config->all();
expect($installer->db_schema_check($db), false, "the installer's check of the schema");

$user = rcube_user::create('ann@example.com', 'localhost');
$app->set_user($user);
$user->touch();
$user->failed_login();
$user->save_prefs(['timezone' => 'Asia/Shanghai']);
$user->insert_identity(['name' => 'Änn 😀', 'email' => 'sales@example.com']);
$user->insert_search(['type' => 1, 'name' => 'mine', 'data' => ['a' => 1]]);
$user = rcube_user::query('ann@example.com', 'localhost');
expect($user->get_prefs()['timezone'], 'Asia/Shanghai', 'preferences');
expect(count($user->list_identities()), 2, 'identities');
expect(count($user->list_searches(1)), 1, 'searches');

$book = new rcube_contacts($db, $user->ID);
$ids = [];
foreach (['Zoë Zhang', 'Bob Brown', 'Émile Brown'] as $at => $name) {
    [$first, $last] = explode(' ', $name);
    $contact = ['name' => $name, 'firstname' => $first, 'surname' => $last];
    $ids[] = $book->insert($contact + ['email' => ["c$at@example.com"]], true);
}
$book->reset();
$names = fn($found) => array_column($found->records, 'name');
expect($names($book->list_records()), ['Bob Brown', 'Émile Brown', 'Zoë Zhang'], 'contacts');
expect($names($book->search('name', 'emile')), ['Émile Brown'], 'a search');
$book->reset();
$group = $book->create_group('Browns');
expect($book->add_to_group($group['id'], array_slice($ids, 1)), 2, 'members');
$book->delete([$ids[1]], false);
$book->set_group($group['id']);
expect($names($book->list_records()), ['Émile Brown'], 'the group');
expect($book->undelete([$ids[1]]), 1, 'undelete');

$cache = rcube_cache::factory('db', $user->ID, 'test', 3600);
$cache->set('key', ['a' => 1]);
$cache->close();
expect(rcube_cache::factory('db', $user->ID, 'test', 3600)->get('key'), ['a' => 1], 'the cache');
$session = rcube_session::factory($app->config);
$session->write('id', 'a|i:1;');
expect($session->read('id'), 'a|i:1;', 'the session');
$session->gc_db();
rcube_cache_db::gc();
rcmail_utils::db_clean(7);
$db->query('DELETE FROM users WHERE user_id = ?', $user->ID);
expect((int) $db->fetch_array($db->query('SELECT COUNT(*) FROM contacts'))[0], 0, 'the cascade');
echo "done\n";
