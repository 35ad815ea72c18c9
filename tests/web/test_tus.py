"""Resumable uploads, also with the protocol's own client for Python."""

from contextlib import closing
from io import BytesIO

from network import Network
from reps import Tenant, choose, jpeg, tiles
from tusclient.client import TusClient

PHOTO = jpeg(400)


def begin(api, length=None, photo="p"):
    api.put("/v1/visits/v", json={"store": "101"}).raise_for_status()
    return api.post(f"/v1/visits/v/photos/{photo}/uploads", headers={"Upload-Length": str(length or len(PHOTO))})


def send(api, upload, offset, content, **headers):
    headers = {"Upload-Offset": str(offset), "Content-Type": "application/offset+octet-stream"} | headers
    return api.patch(upload, content=content, headers=headers)


def test_a_client_of_tus_resumes_through_changing_servers(north, network):
    north.api.put("/v1/visits/v", json={"store": "101"}).raise_for_status()
    headers = {"Authorization": north.api.headers["Authorization"]}
    client = TusClient(f"{network.url}/v1/visits/v/photos/p/uploads?scene=cooler", headers)
    first = client.uploader(file_stream=BytesIO(PHOTO), chunk_size=10_000)
    first.upload(stop_at=30_000)
    assert not north.photos("v")
    client.uploader(file_stream=BytesIO(PHOTO), chunk_size=10_000, url=first.url).upload()
    assert (north.widths("v"), network.sent) == ([400], len(PHOTO))
    assert north.api.get("/v1/visits/v/photos").json()["photos"][0]["scene"] == "cooler"
    assert north.api.head(first.url).headers["Upload-Offset"] == str(len(PHOTO))
    assert north.api.put("/v1/visits/v/photos/p", content=PHOTO).status_code == 200


def test_wrong_requests_are_refused_and_leave_the_upload_whole(north, south, cluster):
    api = north.api
    assert [begin(api, length).status_code for length in ("0", "many", 33 << 20)] == [400, 400, 413]
    upload = begin(api).headers["Location"]
    assert send(api, upload, 0, PHOTO[:-5]).headers["Upload-Offset"] == str(len(PHOTO) - 5)
    rest = (upload, len(PHOTO) - 5, PHOTO[-5:])
    refused = [
        send(api, upload, 0, PHOTO),
        send(api, upload, len(PHOTO) - 5, bytes(6)),
        send(api, *rest, **{"Content-Type": "image/jpeg"}),
        send(api, *rest, **{"Tus-Resumable": "0.2.2"}),
        send(south.api, *rest),
        send(cluster.client("rep", north.environment), *rest),
    ]
    assert [answer.status_code for answer in refused] == [409, 400, 415, 412, 404, 404]
    assert send(api, *rest).status_code == 204
    assert north.widths("v") == [400]

    # An upload that has all its bytes, but was refused, must not look finished.
    for photo, content, status in [("p", jpeg(401), 409), ("q", b"no photo" * 9, 415)]:
        upload = begin(api, len(content), photo).headers["Location"]
        assert (send(api, upload, 0, content).status_code, api.head(upload).status_code) == (status, 404)


def test_the_page_begins_a_photo_again_after_a_failover(new_cluster, phone):
    cluster = new_cluster(workers=0)
    with closing(Network([cluster.url])) as network:
        north = Tenant(cluster, network.url)
        visit, network.cut_at = north.begin_visit(phone), 50_000
        choose(phone, 500)
        tiles(phone, "saved", 1)
        north.api = cluster.client("operator", north.environment, cluster.followers()[0])
        cluster.leader().kill()
        network.heal()
        north.receives(visit, 500)
